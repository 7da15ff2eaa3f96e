// Package broker wires one broker together: data directories, engine, Raft group, cluster state, the Kafka and MQTT servers
// and the admin endpoint. It makes no decisions about records or requests; it only knows the order in which the parts start
// and stop. Go programs may embed it; the changelog names any change of its exported names.
//
// A start locks the data directories, opens the engine and the Raft group, raises old data to the lowest feature level that
// it serves at, raises the leader epochs after an unclean stop, aligns the shards with the cluster state, registers the broker
// and opens the listeners. A stop goes the opposite way: it finishes the requests in progress and then closes the parts
// from the network inwards.
package broker
