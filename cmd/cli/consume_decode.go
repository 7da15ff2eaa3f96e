package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/schemas"
	"millrace/admin/serdes"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/recordjson"
	"millrace/internal/escape"
	"millrace/meta/config"
)

// registryLoginVariable holds the schema registry's login. It is not a flag, because ps shows flags to every user. The broker
// reads its own registry login from the same variable.
const registryLoginVariable = "MILLRACE_SCHEMA_REGISTRY_USER_INFO"

// warningsMax limits how many schemas get a warning about undecodable values.
const warningsMax = 20

// decodeFlags say how consume decodes keys and values.
type decodeFlags struct {
	address     string // of a schema registry
	keyFormat   string
	valueFormat string

	// These are set by open.
	registry   *schemas.Registry // nil without a registry
	key, value serdes.Format
}

func (f *decodeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.address, "schema-registry", "",
		"URL of a schema registry: print Avro, Protobuf and JSON Schema records as JSON")
	cmd.Flags().StringVar(&f.keyFormat, "key-format", "", "as --value-format, or time-window, session-window or window-store")
	cmd.Flags().StringVar(&f.valueFormat, "value-format", "",
		"auto, string, long, int, short, double, float, uuid or hex; by default auto on a terminal")
}

// formatOf parses a flag. Without one, only a terminal gets guesses, since a program expects the bytes.
func formatOf(flag, name string, key, terminal bool) (f serdes.Format, err error) {
	if name != "" {
		if f, err = serdes.Parse(name, key); err != nil {
			return f, base.Usagef("--%s %w", flag, err)
		}
	} else if terminal {
		f = serdes.Guess(key)
	}
	return f, nil
}

func (f *decodeFlags) open(environ []string, terminal bool) (err error) {
	if f.key, err = formatOf("key-format", f.keyFormat, true, terminal); err != nil {
		return err
	}
	if f.value, err = formatOf("value-format", f.valueFormat, false, terminal); err != nil {
		return err
	}
	login := ""
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, registryLoginVariable+"="); ok {
			login = value
		}
	}
	if err := config.CheckSchemaRegistry(f.address, login, registryLoginVariable); err != nil {
		return base.Usagef("--schema-registry %w", err)
	}
	f.registry = schemas.New(f.address, login)
	return nil
}

// recordDecoder decodes keys and values by their schemas or formats. It passes others through.
type recordDecoder struct {
	*decodeFlags
	warnings io.Writer
	warned   map[string]bool // by what the warning is about
}

// decodedPart is a key or a value. If it was decoded, one of json and value is set.
type decodedPart struct {
	schemaID int32
	json     []byte
	value    *serdes.Value
	err      error
}

func (d *recordDecoder) decode(ctx context.Context, format serdes.Format, raw []byte) (part decodedPart) {
	if d.registry == nil && format == (serdes.Format{}) {
		return part
	}
	// An interrupt must not turn the records that are still printed, and committed, into raw bytes.
	ctx = context.WithoutCancel(ctx)
	if !format.Named() {
		if decoded := d.registry.Decode(ctx, raw); decoded != nil {
			part = decodedPart{schemaID: decoded.SchemaID, json: decoded.JSON, err: decoded.Err}
		}
	}
	if part.json != nil {
		return part
	}
	value, err := format.Decode(raw, func(inner []byte) []byte {
		if decoded := d.registry.Decode(ctx, inner); decoded != nil {
			return decoded.JSON
		}
		return nil
	})
	if value != nil || err != nil { // Many numbers begin like the header of a schema.
		return decodedPart{value: value, err: err}
	}
	return part
}

// text returns the key or value of r decoded, or else as it is.
func (d *recordDecoder) text(ctx context.Context, r *kgo.Record, format serdes.Format, raw []byte) []byte {
	switch part := d.decode(ctx, format, raw); {
	case part.json != nil:
		return part.json
	case part.value != nil:
		return []byte(part.value.Text)
	case part.err != nil:
		later := "later records"
		if part.schemaID != 0 {
			later += fmt.Sprint(" of schema ", part.schemaID)
		}
		if !d.warned[later] && len(d.warned) < warningsMax {
			d.warned[later] = true
			fmt.Fprintf(d.warnings, "partition %d offset %d is printed undecoded, and %s may be: %s\n",
				r.Partition, r.Offset, later, escape.Text(part.err.Error()))
		}
	}
	return raw
}

func (d *recordDecoder) jsonRecord(ctx context.Context, r *kgo.Record) recordjson.Record {
	j := recordjson.New(r)
	j.DeliveryCount = r.DeliveryCount()
	j.KeySchemaID, j.KeyFormat, j.KeyDecoded, j.KeyError = d.decode(ctx, d.key, r.Key).fields()
	j.ValueSchemaID, j.ValueFormat, j.ValueDecoded, j.ValueError = d.decode(ctx, d.value, r.Value).fields()
	return j
}

func (p decodedPart) fields() (schemaID int32, format string, text json.RawMessage, failure string) {
	switch {
	case p.err != nil:
		return p.schemaID, "", nil, p.err.Error()
	case p.value != nil:
		return 0, p.value.Format, p.value.JSON(), ""
	}
	return p.schemaID, "", p.json, ""
}
