package httpapi

// listPage is a response with a list that a limit may have truncated.
type listPage[T any] struct {
	Index uint64 `header:"X-Starling-Index"`
	More  bool   `header:"X-Starling-More" doc:"Whether the list continues beyond the limit"`
	Body  []T
}
