//go:build !amd64

package recordbatch

func encodeVector(*encodeRun, []byte, []byte) (int, int) { panic("recordbatch: no vector kernels") }
func decodeVector(*decodeRun, []byte, []byte) (int, int) { panic("recordbatch: no vector kernels") }
