package scale

// The load generator always gets at least 1/loadShare of the host's cores.
const loadShare = 4

// Steps returns the powers of two below cores, followed by cores itself.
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
