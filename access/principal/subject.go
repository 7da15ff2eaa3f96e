package principal

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// keywords are the attribute names of RFC 2253. crypto/x509 uses a different set and reorders the parts, so its output would
// not match ACLs written for Kafka.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

type attributeSET []attribute // encoding/asn1 treats a type name that ends in SET as a SET OF

// Subject formats a DER-encoded distinguished name according to RFC 2253, last part first.
func Subject(der []byte) (string, error) {
	var sets []attributeSET
	if _, err := asn1.Unmarshal(der, &sets); err != nil {
		return "", fmt.Errorf("read the certificate's subject: %w", err)
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		var values []string
		for _, a := range set {
			values = append(values, a.text())
		}
		parts = append(parts, strings.Join(values, "+"))
	}
	return strings.Join(parts, ","), nil
}

func (a attribute) text() string {
	keyword, value := keywords[a.Type.String()], ""
	if _, err := asn1.Unmarshal(a.Value.FullBytes, &value); err != nil || keyword == "" {
		return fmt.Sprintf("%s=#%x", a.Type, a.Value.FullBytes)
	}
	text := []byte(keyword + "=")
	first, end := len(value)-len(strings.TrimLeft(value, " ")), len(strings.TrimRight(value, " "))
	for i, c := range []byte(value) {
		switch {
		case c == 0:
			text = append(text, `\00`...)
		case strings.IndexByte(`,=+<>#;"\`, c) >= 0 || i < first || i >= end:
			text = append(text, '\\', c)
		default:
			text = append(text, c)
		}
	}
	return string(text)
}
