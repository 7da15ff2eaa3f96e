// Command check detects performance regressions. It runs the hot path's microbenchmarks and short versions of P1, P3 and F1,
// alternating between this tree and a base commit, and fails if this tree is significantly worse by more than 15 %. Figures
// that are too noisy to judge are reported but do not fail the check.
//
//	go run ./bench/check [-base COMMIT] [-rounds 5] [-skip PATTERN] [-micro=false] [-broker=false] PACKAGE...
//
// Each PACKAGE is a directory with microbenchmarks, relative to the module's root. The base is built in a temporary directory.
package main
