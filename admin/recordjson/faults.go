package recordjson

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

const jsonExample = `a record is an object like {"key":"k","value":"v"}`

// checkRecordFields names a field of a valid JSON value that a Record lacks or that has the wrong type, or returns nil.
func checkRecordFields(value json.RawMessage) error {
	if value[0] != '{' {
		return fmt.Errorf("%s is not a record; %s", jsonKind(value), jsonExample)
	}
	return checkObject("", value, reflect.TypeFor[Record]())
}

func checkObject(prefix string, object json.RawMessage, t reflect.Type) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(object, &members); err != nil {
		return err
	}

	fields := reflect.VisibleFields(t)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		at := slices.IndexFunc(fields, func(f reflect.StructField) bool {
			tagged, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			return strings.EqualFold(tagged, name)
		})
		if at < 0 {
			return fmt.Errorf("unknown field %q; a record's fields are key, key_base64, value, value_base64, headers, partition and timestamp",
				prefix+name)
		}
		if err := checkField(prefix+name, members[name], fields[at].Type); err != nil {
			return err
		}
	}
	return nil
}

func checkField(path string, value json.RawMessage, t reflect.Type) error {
	target := reflect.New(t).Interface()
	found := jsonKind(value)
	var wanted string
	switch target.(type) {
	case *[]Header:
		var headers []json.RawMessage
		_ = json.Unmarshal(value, &headers) // A value that is no array is reported below.
		for _, header := range headers {
			if err := checkField(path, header, t.Elem()); err != nil {
				return err
			}
		}
		wanted = `an array of {"key":"h","value":"v"}`
	case *Header:
		if value[0] == '{' {
			return checkObject(path+".", value, t)
		}
		wanted = `an object like {"key":"h","value":"v"}`
	case *Optional:
		wanted = "a string or null"
	case *int32, **int32:
		found = jsonNumberOrKind(value)
		wanted = "a whole number up to 2147483647"
	case **int64:
		found = jsonNumberOrKind(value)
		wanted = "a whole number"
	default:
		wanted = "a string"
	}

	if json.Unmarshal(value, target) == nil {
		return nil
	}
	return fmt.Errorf("field %s is %s and must be %s", path, found, wanted)
}

const jsonNumber = "a number"

func jsonKind(value json.RawMessage) string {
	switch value[0] {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "a bool"
	case 'n':
		return "null"
	}
	return jsonNumber
}

func jsonNumberOrKind(value json.RawMessage) string {
	if kind := jsonKind(value); kind != jsonNumber {
		return kind
	}
	return "number " + string(value)
}
