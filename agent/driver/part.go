package driver

// PartError says which part of a release something is about.
type PartError struct {
	Part string
	err  error
}

func OfPart(name string, err error) error {
	if err == nil {
		return nil
	}
	return &PartError{name, err}
}

func (e *PartError) Error() string { return PartText(e.Part, e.err.Error()) }

func (e *PartError) Unwrap() error { return e.err }

// PartText names a part in what is said of it, unless it is the whole.
func PartText(name, text string) string {
	if name == "" || text == "" {
		return text
	}
	return "process " + name + ": " + text
}
