package recordjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// ErrOtherForm says that an object is in none of the forms that Convert knows.
var ErrOtherForm = errors.New("not a record of kcat or of the admin API")

// Convert reads a record as `kcat -J` writes it, or as the admin API lists it, which is also what older admin pages saved.
func Convert(object []byte) (Record, error) {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(object, &fields) // What is no object has none of the fields.
	switch {
	case fields["offset"] == nil || fields["partition"] == nil:
	case fields["payload"] != nil && fields["ts"] != nil:
		return fromKcat(object, fields)
	case fields["value"] != nil && fields["producer_id"] != nil && fields["leader_epoch"] != nil:
		return fromAdminAPI(object)
	}
	return Record{}, ErrOtherForm
}

func fromKcat(object []byte, fields map[string]json.RawMessage) (Record, error) {
	var in struct {
		Partition    *int32
		TS           int64
		Key, Payload Optional
		Headers      []Optional // Names and values alternate.
	}
	const remedy = "run kcat without -s, or take the records with `millrace consume TOPIC --format json`"
	// kcat -s writes null for what it cannot decode, which would be produced as a tombstone, and JSON for what it can.
	for _, name := range []string{"key_error", "payload_error", "key_schema_id", "value_schema_id"} {
		if fields[name] != nil {
			return Record{}, fmt.Errorf("this record of kcat has %s, so it lacks the original bytes: %s", name, remedy)
		}
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](json.Unmarshal(object, &in)); ok {
		return Record{}, fmt.Errorf("field %s of this record of kcat has an unexpected %s: %s", strings.ToLower(wrong.Field), wrong.Value, remedy)
	}
	if len(in.Headers)%2 != 0 {
		return Record{}, errors.New("the last header of this record of kcat has no value: add one, or null")
	}

	j := Record{Partition: in.Partition, Key: in.Key, Value: in.Payload}
	if in.TS > 0 { // kcat writes 0 or -1 for a record without a time.
		j.Timestamp = &in.TS
	}
	for i := 0; i < len(in.Headers); i += 2 {
		j.Headers = append(j.Headers, Header{Key: new(string(in.Headers[i].text)), Value: in.Headers[i+1]})
	}
	return j, nil
}

func fromAdminAPI(object []byte) (Record, error) {
	type content struct {
		Text   *string
		Base64 []byte
		Cut    bool
	}
	var in struct {
		Partition   *int32
		Timestamp   *int64
		Key, Value  content
		Headers     []struct{ Key, Value content }
		HeadersLeft int `json:"headers_left"`
		Control     bool
		Transaction string
	}
	if err := json.Unmarshal(object, &in); err != nil {
		return Record{}, fmt.Errorf("not a record of the admin API: %w", err)
	}

	cut := in.HeadersLeft > 0
	bytesOf := func(c content) []byte {
		cut = cut || c.Cut
		if c.Text != nil {
			return NotNil([]byte(*c.Text))
		}
		return c.Base64
	}
	j := Record{Partition: in.Partition, Timestamp: in.Timestamp}
	j.Key, j.KeyBase64 = ToText(bytesOf(in.Key))
	j.Value, j.ValueBase64 = ToText(bytesOf(in.Value))
	for _, h := range in.Headers {
		j.Headers = append(j.Headers, NewHeader(bytesOf(h.Key), bytesOf(h.Value)))
	}

	switch {
	case cut:
		return Record{}, errors.New("the admin API has truncated this record: export it from the page, or take it with `millrace consume`")
	case in.Control:
		return Record{}, errors.New("this is the marker of a transaction, which only a broker can write: leave it out")
	case in.Transaction == "aborted" || in.Transaction == "open":
		return Record{}, fmt.Errorf("the transaction of this record is %s: leave it out, as `millrace consume` does", in.Transaction)
	}
	return j, nil
}
