package netio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"strings"
)

// The two forms of the PROXY protocol's header (HAProxy's proxy-protocol.txt, 2.1 and 2.2).
const (
	proxyV1Prefix   = "PROXY "
	proxyV1BytesMax = 107

	proxyV2Signature = "\r\n\r\n\x00\r\nQUIT\n"
	proxyV2HeadBytes = 16
	proxyV2BytesMax  = 4096 // with extensions, which are skipped

	proxyV2Local = 0x20
	proxyV2Proxy = 0x21

	proxyV2Unspecified = 0x00
	proxyV2TCP4        = 0x11
	proxyV2TCP6        = 0x21
	proxyV2UnixStream  = 0x31
)

var (
	errProxyMissing   = errors.New("the connection does not begin with a PROXY header")
	errProxyMalformed = errors.New("the PROXY header is malformed")
	errProxyOversized = errors.New("the PROXY header is too long")
)

// isProxyHeader reports whether a stream begins with a PROXY protocol signature.
func isProxyHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte(proxyV1Prefix)) || bytes.HasPrefix(b, []byte(proxyV2Signature))
}

// parseProxyHeader parses the header at the start of b and returns its size, or 0 if more bytes are needed. client is invalid
// if the connection is the proxy's own (LOCAL, UNKNOWN) or the client has no IP address.
func parseProxyHeader(b []byte) (client netip.AddrPort, n int, err error) {
	switch {
	case bytes.HasPrefix(b, []byte(proxyV1Prefix)):
		return parseProxyV1(b)
	case bytes.HasPrefix(b, []byte(proxyV2Signature)):
		return parseProxyV2(b)
	case bytes.HasPrefix([]byte(proxyV1Prefix), b), bytes.HasPrefix([]byte(proxyV2Signature), b):
		return client, 0, nil
	}
	return client, 0, errProxyMissing
}

// parseProxyV1 parses the text form: "PROXY TCP4 source destination sourcePort destinationPort\r\n", the same with TCP6, or "PROXY
// UNKNOWN", whose rest is ignored. The destination is only validated. An IPv4-mapped source is unmapped, as the address of a direct
// connection is, so that the same limits apply to it.
func parseProxyV1(b []byte) (client netip.AddrPort, n int, err error) {
	n = bytes.IndexByte(b[:min(len(b), proxyV1BytesMax)], '\n') + 1
	if n == 0 {
		if len(b) >= proxyV1BytesMax {
			err = errProxyOversized
		}
		return client, 0, err
	}

	line, ended := strings.CutSuffix(string(b[len(proxyV1Prefix):n]), "\r\n")
	words := strings.Split(line, " ")
	if ended && words[0] == "UNKNOWN" {
		return client, n, nil
	}
	if !ended || len(words) != 5 || (words[0] != "TCP4" && words[0] != "TCP6") {
		return client, 0, errProxyMalformed
	}

	endpoint := func(host, port string) (netip.AddrPort, bool) {
		if words[0] == "TCP6" {
			host = "[" + host + "]"
		}
		a, err := netip.ParseAddrPort(host + ":" + port)
		return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()), err == nil && a.Addr().Zone() == "" && a.Addr().Is4() == (words[0] == "TCP4")
	}
	source, sourceValid := endpoint(words[1], words[3])
	if _, valid := endpoint(words[2], words[4]); !valid || !sourceValid {
		return client, 0, errProxyMalformed
	}
	return source, n, nil
}

// parseProxyV2 parses the binary form: the signature, a byte for version and command, one for address family and transport, a 16-bit
// length, and that many bytes of addresses and extensions. Unless the command is LOCAL, the family must be TCP over IPv4 or IPv6, a
// Unix stream, or unspecified. Only the first two name a client.
func parseProxyV2(b []byte) (client netip.AddrPort, n int, err error) {
	if len(b) < proxyV2HeadBytes {
		return client, 0, nil
	}

	command, family := b[12], b[13]
	n = proxyV2HeadBytes + int(binary.BigEndian.Uint16(b[14:]))
	addressBytes := 0
	switch {
	case command != proxyV2Local && command != proxyV2Proxy:
		return client, 0, errProxyMalformed
	case n > proxyV2BytesMax:
		return client, 0, errProxyOversized
	case len(b) < n:
		return client, 0, nil
	case command == proxyV2Local, family == proxyV2Unspecified, family == proxyV2UnixStream:
		return client, n, nil
	case family == proxyV2TCP4:
		addressBytes = 4
	case family == proxyV2TCP6:
		addressBytes = 16
	}

	body := b[proxyV2HeadBytes:n] // source, destination, and their ports
	if addressBytes == 0 || len(body) < 2*addressBytes+4 {
		return client, 0, errProxyMalformed
	}
	source, _ := netip.AddrFromSlice(body[:addressBytes])
	return netip.AddrPortFrom(source.Unmap(), binary.BigEndian.Uint16(body[2*addressBytes:])), n, nil
}
