package ondisk

// BoolByte returns the stored form of a flag.
func BoolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
