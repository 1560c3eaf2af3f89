//go:build !amd64 || purego

package integrity

// addVector adds the vector of e, multiplied by factor.
func (h *LtHash) addVector(e *LtElement, factor uint16) { h.addVectorPortably(e, factor) }
