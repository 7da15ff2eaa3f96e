//go:build race

package txnindex

const raceEnabled = true
