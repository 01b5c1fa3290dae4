package starling

// RemovedError marks an ErrNotFound for a machine that the region used to have.
type RemovedError struct{ Err error }

func (e *RemovedError) Error() string { return e.Err.Error() }
func (e *RemovedError) Unwrap() error { return e.Err }
