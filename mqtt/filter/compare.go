package filter

import "strings"

// Overlap reports whether some name matches both filters.
func Overlap(a, b string) bool { return compare(a, b, true) }

// Covers reports whether a matches every name that b matches.
func Covers(a, b string) bool { return compare(a, b, false) }

// compare matches filter b against filter a. If mutual is true, wildcards in b match literals in a too.
func compare(a, b string, mutual bool) bool {
	if (a[0] == '$') != (b[0] == '$') {
		return false
	}
	for a != "#" {
		x, aRest, aMore := strings.Cut(a, "/")
		y, bRest, bMore := strings.Cut(b, "/")
		switch {
		case y == "#":
			return mutual
		case x != y && x != "+" && (y != "+" || !mutual):
			return false
		case !bMore:
			return !aMore || aRest == "#"
		case !aMore:
			return mutual && bRest == "#"
		}
		a, b = aRest, bRest
	}
	return true
}
