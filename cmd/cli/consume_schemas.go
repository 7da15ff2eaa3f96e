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
	"millrace/internal/escape"
	"millrace/meta/config"
)

// registryLoginVariable holds the schema registry's login. It is not a flag, because ps shows flags to every user. The broker
// reads its own registry login from the same variable.
const registryLoginVariable = "MILLRACE_SCHEMA_REGISTRY_USER_INFO"

// warningsMax limits how many schemas get a warning about undecodable values.
const warningsMax = 20

// registryFlags name the schema registry of consume.
type registryFlags struct {
	address string
	client  *schemas.Registry // Set by open; nil without a registry.
}

func (f *registryFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.address, "schema-registry", "",
		"URL of a schema registry: print Avro, Protobuf and JSON Schema records as JSON")
}

func (f *registryFlags) open(environ []string) error {
	login := ""
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, registryLoginVariable+"="); ok {
			login = value
		}
	}
	if err := config.CheckSchemaRegistry(f.address, login, registryLoginVariable); err != nil {
		return usagef("--schema-registry %w", err)
	}
	f.client = schemas.New(f.address, login)
	return nil
}

// recordDecoder decodes keys and values by their schemas. Without a registry it passes them through.
type recordDecoder struct {
	registry *schemas.Registry
	warnings io.Writer
	warned   map[int32]bool // by schema id
}

// text returns the key or value of r as JSON, or else as it is.
func (d *recordDecoder) text(ctx context.Context, r *kgo.Record, raw []byte) []byte {
	// An interrupt must not turn the records that are still printed, and committed, into raw bytes.
	switch decoded := d.registry.Decode(context.WithoutCancel(ctx), raw); {
	case decoded == nil:
	case decoded.Err == nil:
		return decoded.JSON
	case !d.warned[decoded.SchemaID] && len(d.warned) < warningsMax:
		d.warned[decoded.SchemaID] = true
		fmt.Fprintf(d.warnings, "partition %d offset %d is printed undecoded, and later records of schema %d may be: %s\n",
			r.Partition, r.Offset, decoded.SchemaID, escape.Text(decoded.Err.Error()))
	}
	return raw
}

func (d *recordDecoder) jsonRecord(ctx context.Context, r *kgo.Record) jsonRecord {
	j := newJSONRecord(r)
	j.DeliveryCount = r.DeliveryCount()
	j.KeySchemaID, j.KeyDecoded, j.KeyError = d.fields(ctx, r.Key)
	j.ValueSchemaID, j.ValueDecoded, j.ValueError = d.fields(ctx, r.Value)
	return j
}

func (d *recordDecoder) fields(ctx context.Context, raw []byte) (schemaID int32, text json.RawMessage, failure string) {
	switch decoded := d.registry.Decode(context.WithoutCancel(ctx), raw); {
	case decoded == nil:
		return 0, nil, ""
	case decoded.Err != nil:
		return decoded.SchemaID, nil, decoded.Err.Error()
	default:
		return decoded.SchemaID, decoded.JSON, ""
	}
}
