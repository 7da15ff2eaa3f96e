// Package layout validates a request and counts the memory it will take, before kmsg decodes it. A small frame can decode
// to many times its size, so admission needs the figure first.
//
// generated.go has a layout for every request that kmsg knows. Run `go generate ./kafka/layout` after upgrading
// franz-go. When adding an API, check that each array of its request is paired with the right struct of the response;
// gen/replies.go lists the exceptions to pairing by name.
package layout

//go:generate go run ./gen generated.go
