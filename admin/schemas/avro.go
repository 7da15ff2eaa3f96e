package schemas

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/avro"
)

// longName matches a name of 1000 bytes or more. Such a namespace would be copied into the full name of every type within it.
var longName = regexp.MustCompile(`"[\w.\\]{1000}`)

// avroDecoder decodes Avro. The library passes it each value as soon as that is read, so that it can charge the budget.
type avroDecoder struct {
	schema *avro.Schema
	fields map[string][]string // Field names in schema order, by the record's full name.

	mu   sync.Mutex
	left *budget
}

func compileAvro(sources []source) (_ decoder, err error) {
	var named avro.SchemaCache
	trimmer := avroTrimmer{}
	d := &avroDecoder{fields: map[string][]string{}}
	for _, s := range sources {
		if longName.MatchString(s.text) {
			return nil, errors.New("it has a name of 1000 bytes or more")
		}
		if s.text, err = trimmer.trim(s.text); err != nil {
			return nil, err
		}
		d.schema, err = named.Parse(s.text, avro.CustomType{Decode: d.convert}, avro.WithLaxNames(nil))
		if err != nil {
			return nil, err
		}
	}
	root := d.schema.Root()
	d.noteFields(root)
	if root.Type == "bytes" { // serializers write these without a length
		return func(payload []byte, _ *budget) ([]byte, error) { return json.Marshal(payload) }, nil
	}
	return d.decode, nil
}

// noteFields records the order of each record's fields, which the decoded maps lose.
func (d *avroDecoder) noteFields(n *avro.SchemaNode) {
	if n == nil {
		return
	}
	var names []string
	for i := range n.Fields {
		names = append(names, n.Fields[i].Name)
		d.noteFields(&n.Fields[i].Type)
	}
	if name := n.Name; names != nil {
		if n.Namespace != "" && !strings.Contains(name, ".") {
			name = n.Namespace + "." + name
		}
		d.fields[name] = names
	}
	for i := range n.Branches {
		d.noteFields(&n.Branches[i])
	}
	d.noteFields(n.Items)
	d.noteFields(n.Values)
}

func (d *avroDecoder) decode(payload []byte, left *budget) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left = left
	var value any
	switch rest, err := d.schema.Decode(payload, &value); {
	case *left < 0:
		return nil, errExpands
	case err != nil:
		return nil, err
	case len(rest) > 0:
		return nil, fmt.Errorf("%d bytes follow the value", len(rest))
	}
	w := jsonWriter{}
	w.leaves = json.NewEncoder(&w.out)
	w.leaves.SetEscapeHTML(false)
	err := w.write(value)
	return w.out.Bytes(), err
}

// object is a JSON object that preserves the order of its members.
type object []member

type member struct {
	name  string
	value any
}

// convert turns an Avro value into one that JSON can represent, and charges its size to the budget.
func (d *avroDecoder) convert(value any, schema *avro.SchemaNode) (any, error) {
	size := valueBytes
	switch v := value.(type) {
	case map[string]any:
		o := objectOf(v, d.fields[schema.Name])
		for _, m := range o {
			size += valueBytes + len(m.name)
		}
		value = o
	case []any:
		size += len(v)
	case string:
		size += len(v)
	case *big.Rat:
		digits, _ := v.FloatPrec()
		number := json.Number(v.FloatString(max(digits, schema.Scale)))
		value, size = number, size+len(number)*(1+len(number)/256) // the conversion takes more than linear time
	case time.Time:
		value = v.Format(timeLayout(schema.LogicalType))
	case time.Duration:
		value = time.Time{}.Add(v).Format("15:04:05.999999")
	case [16]byte:
		value = fmt.Sprintf("%x-%x-%x-%x-%x", v[:4], v[4:6], v[6:8], v[8:10], v[10:])
	case float32:
		value = finite(float64(v), value)
	case float64:
		value = finite(v, value)
	}
	return value, d.left.charge(size)
}

func timeLayout(logicalType string) string {
	switch {
	case logicalType == "date":
		return time.DateOnly
	case strings.HasPrefix(logicalType, "local-"):
		return "2006-01-02T15:04:05.999999999"
	}
	return time.RFC3339Nano
}

// objectOf orders a record's values by its field names. A map has no field names, and is ordered by key.
func objectOf(values map[string]any, names []string) object {
	if len(names) != len(values) {
		names = slices.Sorted(maps.Keys(values))
	}
	o := make(object, len(names))
	for i, name := range names {
		o[i] = member{name, values[name]}
	}
	return o
}

// finite replaces NaN and the infinities, which JSON lacks, with their names.
func finite(f float64, value any) any {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return value
}

// jsonWriter writes nested values in one pass. The output of a json.Marshaler would be copied again at each level.
type jsonWriter struct {
	out    bytes.Buffer
	leaves *json.Encoder
}

func (w *jsonWriter) write(value any) error {
	switch v := value.(type) {
	case object:
		return w.list("{}", len(v), func(i int) error {
			err := w.write(v[i].name)
			w.out.WriteByte(':')
			return errors.Join(err, w.write(v[i].value))
		})
	case []any:
		return w.list("[]", len(v), func(i int) error { return w.write(v[i]) })
	}
	if err := w.leaves.Encode(value); err != nil {
		return err
	}
	w.out.Truncate(w.out.Len() - 1) // the encoder's newline
	return nil
}

func (w *jsonWriter) list(brackets string, n int, item func(int) error) error {
	w.out.WriteByte(brackets[0])
	for i := range n {
		if i > 0 {
			w.out.WriteByte(',')
		}
		if err := item(i); err != nil {
			return err
		}
	}
	return w.out.WriteByte(brackets[1])
}
