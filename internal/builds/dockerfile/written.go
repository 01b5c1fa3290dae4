package dockerfile

// Written returns Words as they are in the file, before variables are expanded.
func (in Instruction) Written() (words []string) {
	for n := in.node.Next; n != nil; n = n.Next {
		words = append(words, n.Value)
	}
	return words
}
