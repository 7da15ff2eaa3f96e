package reconcile

// MapBytes estimates the memory of a map with n entries of the given size. A map has room for at least eight, and larger ones
// are two thirds full on average.
func MapBytes(n, entryBytes int) int {
	if n == 0 {
		return 0
	}
	const headerBytes = 64
	return headerBytes + max(n*3/2, 8)*(entryBytes+1)
}

// ListsBytes estimates the memory of lists of partitions, given that of one key.
func ListsBytes[K comparable](lists map[K][]int32, keyBytes int) int {
	n := MapBytes(len(lists), keyBytes+24)
	for _, partitions := range lists {
		n += 4 * cap(partitions)
	}
	return n
}

// TextBytes estimates the memory of the bytes of some strings.
func TextBytes(texts ...string) (n int) {
	for _, text := range texts {
		n += (len(text) + 15) &^ 15
	}
	return n
}
