package serdes

import (
	"encoding/binary"
	"fmt"
	"time"
)

// window is a windowed key of Kafka Streams. The key is followed by times in Unix milliseconds:
//
//	time-window     KEY START           in topics that an application writes
//	window-store    KEY START SEQUENCE  in the changelogs of window stores; SEQUENCE has 4 bytes
//	session-window  KEY END START       in both
type window struct {
	key        []byte
	start, end int64
	sequence   int32
}

func splitWindow(name string, raw []byte) (w window, err error) {
	size := 8
	switch name {
	case windowStore:
		size = 12
	case sessionWindow:
		size = 16
	}
	if len(raw) < size {
		return w, fmt.Errorf("it has %d bytes, and the format %s has at least %d", len(raw), name, size)
	}
	times, be := raw[len(raw)-size:], binary.BigEndian
	w.key, w.start = raw[:len(raw)-size], int64(be.Uint64(times))
	w.end = w.start
	switch name {
	case windowStore:
		w.sequence = int32(be.Uint32(times[8:]))
	case sessionWindow:
		w.start = int64(be.Uint64(times[8:]))
	}
	return w, nil
}

func decodeWindow(f Format, raw []byte, bySchema BySchema) (*Value, error) {
	w, err := splitWindow(f.name, raw)
	if err != nil {
		return nil, err
	}
	var key *Value
	if f.inner == Auto {
		if key = guessInner(w.key, bySchema); key != nil {
			return w.value(f.name, key), nil
		}
		f.inner = hexadecimal
	}
	if key, err = decodePlain(f.inner, w.key); err != nil {
		return nil, fmt.Errorf("the key within the window: %w", err)
	}
	return w.value(f.name, key), nil
}

func (w window) value(name string, key *Value) *Value {
	iso := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.999Z") }
	object := fmt.Sprintf(`{"key":%s,"start":%q`, key.JSON(), iso(w.start))
	if name == sessionWindow {
		object += fmt.Sprintf(`,"end":%q`, iso(w.end))
	}
	if w.sequence != 0 {
		object += fmt.Sprintf(`,"sequence":%d`, w.sequence)
	}
	return &Value{Format: name + ":" + key.Format, Text: object + "}"}
}
