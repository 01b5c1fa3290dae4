package lab

import "encoding/binary"

// A frame, as a TUN device with IFF_VNET_HDR carries it, is a virtio_net_hdr followed by an IP packet.
// With segmentation offload one frame stands for many packets that share their headers.
const (
	vnetBytes     = 10
	vnetGSOType   = 1 // offsets in virtio_net_hdr
	vnetHeaderLen = 2
	vnetGSOSize   = 4

	gsoNone = 0
	gsoTCP  = 1
	gsoUDP  = 5

	ipBytes       = 20
	tcpBytes      = 20
	udpBytes      = 8
	tcpFINAndPSH  = 0x09
	maxFrameBytes = vnetBytes + 1<<16
)

// frame is a parsed IPv4 frame.
type frame struct {
	raw       []byte
	transport int // offset of the TCP or UDP header
	payload   int // offset of the part that is segmented
	segment   int // payload bytes of each packet but the last
	packets   int
}

// parseFrame reports false for anything but a well-formed IPv4 frame.
func parseFrame(raw []byte) (frame, bool) {
	if len(raw) < vnetBytes+ipBytes || raw[vnetBytes]>>4 != 4 {
		return frame{}, false
	}
	f := frame{raw: raw, transport: vnetBytes + 4*int(raw[vnetBytes]&0xf), payload: len(raw), packets: 1}
	switch kind := raw[vnetGSOType]; {
	case kind == gsoNone:
		return f, true
	case kind == gsoUDP:
		f.payload = f.transport + udpBytes
	case kind == gsoTCP && len(raw) >= f.transport+tcpBytes:
		f.payload = f.transport + max(tcpBytes, 4*int(raw[f.transport+12]>>4))
	}
	f.segment = int(binary.NativeEndian.Uint16(raw[vnetGSOSize:]))
	if f.segment == 0 || f.payload >= len(raw) || f.transport < vnetBytes+ipBytes {
		return frame{}, false
	}
	f.packets = (len(raw) - f.payload + f.segment - 1) / f.segment
	return f, true
}

func (f *frame) destination() [4]byte { return [4]byte(f.raw[vnetBytes+16:]) }

// data returns the payload of the packets in [from, to).
func (f *frame) data(from, to int) []byte {
	return f.raw[f.payload+from*f.segment : min(len(f.raw), f.payload+to*f.segment)]
}

// wireBytes is the size of the packets in [from, to), each with its own headers.
func (f *frame) wireBytes(from, to int) int {
	return (to-from)*(f.payload-vnetBytes) + len(f.data(from, to))
}

// slice writes a frame of the packets in [from, to) into buf.
func (f *frame) slice(buf []byte, from, to int) []byte {
	out := append(append(buf[:0], f.raw[:f.payload]...), f.data(from, to)...)
	if to-from == f.packets {
		return out
	}
	be := binary.BigEndian
	ip, transport := out[vnetBytes:f.transport], out[f.transport:]
	be.PutUint16(ip[2:], uint16(len(out)-vnetBytes))
	be.PutUint16(ip[10:], 0)
	be.PutUint16(ip[10:], ^onesSum(0, ip))
	// An offloaded checksum field holds the sum of the pseudo-header only.
	pseudo := onesSum(uint32(ip[9])+uint32(len(transport)), ip[12:20])
	if out[vnetGSOType] == gsoUDP {
		be.PutUint16(transport[4:], uint16(len(transport)))
		be.PutUint16(transport[6:], pseudo)
	} else {
		be.PutUint32(transport[4:], be.Uint32(transport[4:])+uint32(from*f.segment))
		be.PutUint16(transport[16:], pseudo)
		if to < f.packets {
			transport[13] &^= tcpFINAndPSH
		}
	}
	binary.NativeEndian.PutUint16(out[vnetHeaderLen:], uint16(f.payload-vnetBytes))
	if to-from == 1 {
		out[vnetGSOType] = gsoNone
	}
	return out
}

// onesSum adds an even number of bytes to an Internet checksum (RFC 1071).
func onesSum(sum uint32, b []byte) uint16 {
	for ; len(b) > 0; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	sum = sum>>16 + sum&0xffff
	return uint16(sum + sum>>16)
}
