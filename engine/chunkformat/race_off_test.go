//go:build !race

package chunkformat

const raceEnabled = false
