//go:build !amd64 || purego

package lthash

// addVector adds the vector of e, multiplied by factor.
func (h *Hash) addVector(e *Element, factor uint16) { h.addVectorPortably(e, factor) }
