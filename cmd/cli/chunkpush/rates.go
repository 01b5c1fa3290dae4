package chunkpush

// Estimates for a patch that has not been made yet.
const (
	patchBytesPerSecond = 100e6   // of content
	priorWholeBytes     = 3 << 20 // until there are results, a patch is a third of its compressed chunk
	priorPatchBytes     = 1 << 20
)

// rates holds the measurements that decide whether to download bases.
type rates struct {
	up, down               float64 // bytes per second; 0: unknown or unusable
	wholeBytes, patchBytes int64   // of the chunks for which bases were downloaded: compressed, and as sent
}

// favourDownload reports whether downloading bases and sending a patch is faster than sending the compressed chunk.
// Adjacent chunks share bases, so a chunk needs about its own size in downloads.
func (r rates) favourDownload(chunkBytes, compressedBytes int) bool {
	if r.up == 0 || r.down == 0 {
		return false
	}
	patchShare := float64(r.patchBytes+priorPatchBytes) / float64(r.wholeBytes+priorWholeBytes)
	savedSeconds := float64(compressedBytes) * (1 - patchShare) / r.up
	return float64(chunkBytes)/r.down+float64(chunkBytes)/patchBytesPerSecond < savedSeconds
}
