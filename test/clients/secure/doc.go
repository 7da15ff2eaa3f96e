// Package secure tests real clients and Apache Kafka's tools against brokers with TLS, SASL and ACLs. MILLRACE names the
// broker's binary.
//
// A client is a program with these arguments, of which KEYSTORE and MECHANISM may be empty:
//
//	ADDR NAME ROUNDS CA KEYSTORE MECHANISM SECRET
//
// NAME is its user, topic and group. CA and KEYSTORE are PEM files, and SECRET is a password or a token. In each round the
// client produces the next ten numbers, starting from 0, prints them as it receives them as a member of the group, and
// sleeps for 200 ms. At the end it commits its offset. On an error it prints the library's message to stderr and exits with 1.
package secure
