// Package cover collects which statements of the broker a simulation has run. The calls are not in the broker's source:
// sim/cover.go inserts them when the simulation is built with -cover.
package cover

var files = map[string][]bool{}

// Register names the flags of a file's blocks.
func Register(file string, ran []bool) { files[file] = ran }

// Bitmaps returns, for each file, one bit for each block.
func Bitmaps() map[string][]byte {
	bitmaps := map[string][]byte{}
	for file, blocks := range files {
		bits := make([]byte, (len(blocks)+7)/8)
		for i, ran := range blocks {
			if ran {
				bits[i/8] |= 1 << (i % 8)
			}
		}
		bitmaps[file] = bits
	}
	return bitmaps
}
