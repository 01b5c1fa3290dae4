package membership

// ioLock is a mutex that is held across network I/O. Unlike waiting for a sync.Mutex, waiting for it does not stop virtual time.
type ioLock chan struct{}

func newIOLock() ioLock { return make(ioLock, 1) }

func (l ioLock) Lock() { l <- struct{}{} }

func (l ioLock) Unlock() { <-l }
