// Package tune finds the best settings of a millrace broker for this host. It starts its own brokers on fresh directories,
// runs workloads of package bench on each candidate and on the defaults in alternation, and recommends only settings that are
// better by more than noise.
//
// Each round of the sweep measures the defaults, the defaults again as a control, and each value of each tunable. The values
// that improve the goal without harming any of its figures are then combined and measured against the defaults in separate
// rounds, because a value that was picked for its good figures may have been lucky. Only a confirmed result is recommended.
//
// Estimate measures what the host can do, and derives the load that a node will carry.
package tune
