// Package search decides which settings of clients and topics to measure next, and whether to recommend any. It is pure: a Lab
// runs the trials and keeps the time.
//
// A trial takes seconds and its figures are noisy, so the search is a coordinate descent over a few coarse values of each
// setting, the most promising first. The values follow from the bound and the cluster and not from the start, so that a search
// from its own result meets the same candidates and stays where it is.
//
// The winner was picked for its good figures and may have been lucky. It is recommended only if it beats the start again in
// fresh alternating pairs, for which the search sets time aside. A Candidate has no field for acks, replicas or idempotence.
//
// Another partition count moves keys, and a lower one takes a new topic. So the search first reaches a verdict with the start's
// count. Only then does it try others, which have to beat that result in pairs of their own.
package search
