package scale

// loadShare is the part of the host that the load may always use: one core in so many.
const loadShare = 4

// Steps returns 1, 2, 4 ... and all of so many cores.
func Steps(cores int) []int {
	var steps []int
	for n := 1; n < cores; n *= 2 {
		steps = append(steps, n)
	}
	return append(steps, cores)
}

// place gives the broker the first CPUs and the load the rest, but at least the last quarter.
func place(cores int, all []int) (broker, load []int) {
	return all[:cores], all[min(cores, len(all)-max(len(all)/loadShare, 1)):]
}
