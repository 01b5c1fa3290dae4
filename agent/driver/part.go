package driver

// PartError attributes an error to one part of a release.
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

// PartText prefixes a message with a part's name, unless either is empty.
func PartText(name, text string) string {
	if name == "" || text == "" {
		return text
	}
	return "process " + name + ": " + text
}
