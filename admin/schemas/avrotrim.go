package schemas

import (
	"encoding/json"
	"math"
	"strings"
)

// decimalDigitsMax is the library's limit on the precision of a decimal.
const decimalDigitsMax = 1 << 16

// avroTrimmer removes from schemas what the library would refuse although decoding does not need it. Registries accept defaults of
// the wrong type, impossible decimals and types that several references define. It holds the full names defined so far.
type avroTrimmer map[string]bool

func (defined avroTrimmer) trim(text string) (string, error) {
	var schema any
	if err := json.Unmarshal([]byte(text), &schema); err != nil {
		return "", err
	}
	trimmed, err := json.Marshal(defined.node(schema, ""))
	return string(trimmed), err
}

// node trims a type, a field, or a list of either.
func (defined avroTrimmer) node(node any, namespace string) any {
	switch n := node.(type) {
	case []any:
		for i := range n {
			n[i] = defined.node(n[i], namespace)
		}
	case map[string]any:
		if kind := n["type"]; kind == "record" || kind == "error" || kind == "enum" || kind == "fixed" {
			var name string
			if namespace, name = avroName(n, namespace); defined[name] {
				return name
			}
			defined[name] = true
		}
		for _, key := range []string{"default", "aliases", "order", "doc"} {
			delete(n, key)
		}
		if n["logicalType"] == "decimal" && !validDecimal(n) { // Avro's specification says to read the underlying type.
			delete(n, "logicalType")
			delete(n, "precision")
			delete(n, "scale")
		}
		for _, key := range []string{"type", "fields", "items", "values"} {
			if child, ok := n[key]; ok {
				n[key] = defined.node(child, namespace)
			}
		}
	}
	return node
}

// avroName returns the namespace and the full name of a named type.
func avroName(n map[string]any, enclosing string) (namespace, full string) {
	name, _ := n["name"].(string)
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
		return name[:dot], name
	}
	namespace, own := n["namespace"].(string)
	if !own {
		namespace = enclosing
	}
	return namespace, strings.TrimPrefix(namespace+"."+name, ".")
}

func validDecimal(n map[string]any) bool {
	precision, _ := n["precision"].(float64)
	scale, numeric := n["scale"].(float64)
	most := float64(decimalDigitsMax)
	if size, ok := n["size"].(float64); ok {
		most = min(most, (8*size-1)*math.Log10(2))
	}
	return (numeric || n["scale"] == nil) && precision >= 1 && precision <= most && scale >= 0 && scale <= precision
}
