package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// valueBytesMax is the maximum length of a value, as in Kafka. It matters because clients' values are kept in the cluster
// state.
const valueBytesMax = 32767

// parse converts a value to the definition's type and validates it. Surrounding white space is ignored.
func (d *Definition) parse(value string) (Parsed, error) {
	if len(value) > valueBytesMax {
		return Parsed{}, d.invalid(value, fmt.Sprintf("longer than %d bytes", valueBytesMax))
	}

	v := Parsed{Text: strings.TrimSpace(value)}
	var ok bool
	switch d.Type {
	case Bool:
		switch strings.ToLower(v.Text) {
		case "true":
			v.Bool = true
		case "false":
		default:
			return v, d.invalid(value, "expected true or false")
		}
	case Int, Short, Long:
		v.Number, ok = parseNumber(v.Text, d.Type)
		if !ok {
			return v, d.invalid(value, "not a number of type "+d.Type.String())
		}
	case Double:
		var err error
		v.Double, err = strconv.ParseFloat(v.Text, 64)
		if err != nil || math.IsNaN(v.Double) {
			return v, d.invalid(value, "not a number of type double")
		}
	case List:
		for element := range strings.SplitSeq(v.Text, ",") {
			element = strings.TrimSpace(element)
			if element != "" {
				v.List = append(v.List, element)
			}
		}
	}

	if d.Check != nil {
		if err := d.Check(v); err != nil {
			return v, d.invalid(value, err.Error())
		}
	}
	if d.Standing == Refused && !d.isDefault(v) {
		err := d.invalid(value, d.Reason) // hides a sensitive value
		err.Kind = KindRefused
		return v, err
	}
	return v, nil
}

// isDefault reports whether v equals the default, comparing by type so that TRUE equals true.
func (d *Definition) isDefault(v Parsed) bool {
	if d.Null {
		return false
	}
	return d.canonical(v) == d.canonical(d.defaultValue())
}

// canonical returns a normalized text of v for comparisons.
func (d *Definition) canonical(v Parsed) string {
	switch d.Type {
	case Bool:
		return strconv.FormatBool(v.Bool)
	case Int, Short, Long:
		return strconv.FormatInt(v.Number, 10)
	case List:
		return strings.Join(v.List, ",")
	}
	return v.Text
}

// defaultValue returns the parsed default of a definition that has one. A test ensures that all defaults in the table are
// valid.
func (d *Definition) defaultValue() Parsed {
	unchecked := Definition{Name: d.Name, Type: d.Type}
	v, err := unchecked.parse(d.Default)
	if err != nil {
		panic(err)
	}
	return v
}

func parseNumber(text string, t Type) (int64, bool) {
	bits := 64
	switch t {
	case Int:
		bits = 32
	case Short:
		bits = 16
	}
	n, err := strconv.ParseInt(text, 10, bits)
	return n, err == nil
}

func (d *Definition) invalid(value, reason string) *Error {
	if d.Sensitive {
		value = "[hidden]"
	}
	return &Error{Kind: KindInvalid, Name: d.Name, Value: value, Reason: reason}
}

// The checks that the table uses.

func atLeast(low int64) (func(Parsed) error, string) {
	check := func(v Parsed) error {
		if v.Number < low {
			return fmt.Errorf("value must be at least %d", low)
		}
		return nil
	}
	return check, fmt.Sprintf("[%d,...]", low)
}

func between(low, high int64) (func(Parsed) error, string) {
	check := func(v Parsed) error {
		if v.Number < low || v.Number > high {
			return fmt.Errorf("value must be %d to %d", low, high)
		}
		return nil
	}
	return check, fmt.Sprintf("[%d,...,%d]", low, high)
}

func oneOf(values ...string) (func(Parsed) error, string) {
	all := strings.Join(values, ", ")
	check := func(v Parsed) error {
		for _, legal := range values {
			if v.Text == legal {
				return nil
			}
		}
		return fmt.Errorf("value must be one of %s", all)
	}
	return check, "[" + all + "]"
}
