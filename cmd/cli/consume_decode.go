package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
	"millrace/admin/schemas"
	"millrace/admin/serdes"
	"millrace/cmd/cli/base"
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
	usesKeys bool            // They are printed or searched. Otherwise their schemas are not fetched.
}

// decodedRecord is a record with its key and value decoded.
type decodedRecord struct {
	*kgo.Record
	key, value recordjson.Part
}

func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record) decodedRecord {
	if d.registry != nil { // An interrupt must not turn the records that are still printed, and committed, into raw bytes.
		ctx = context.WithoutCancel(ctx)
	}

	decoded := decodedRecord{Record: r, value: recordjson.Decode(ctx, d.registry, d.value, r.Value)}
	if d.usesKeys {
		decoded.key = recordjson.Decode(ctx, d.registry, d.key, r.Key)
	}
	return decoded
}

// text returns the key or value of r decoded, or else as it is.
func (d *recordDecoder) text(r *kgo.Record, part recordjson.Part, raw []byte) []byte {
	if text := part.Text(); text != nil {
		return text
	}
	d.warnOfFailure(r, part, "printed")
	return raw
}

// warnOfFailure warns once for each schema of a part that is not decoded. how says what is done with it all the same.
func (d *recordDecoder) warnOfFailure(r *kgo.Record, part recordjson.Part, how string) {
	err := part.Failure()
	if err == nil {
		return
	}

	later := "later records"
	if id := part.SchemaID(); id != 0 {
		later += fmt.Sprint(" of schema ", id)
	}
	if !d.warned[later] && len(d.warned) < warningsMax {
		d.warned[later] = true
		fmt.Fprintf(d.warnings, "partition %d offset %d is %s undecoded, and %s may be: %s\n",
			r.Partition, r.Offset, how, later, escape.Text(err.Error()))
	}
}
