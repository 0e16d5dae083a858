package rowformat

import (
	"fmt"
	"strings"
	"unsafe"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/segment"
)

// DefaultStream takes the events whose key field names no valid stream.
const DefaultStream = "unrouted"

// Fallback counts the events in which a field was unusable.
type Fallback struct {
	Events int
	first  string // the place and the cause
}

// fallBack counts a fault of the current record, or returns it if the decoder has no fallbacks.
func (d *Decoder) fallBack(f *Fallback, fault error) error {
	if fault == nil || d.DefaultKey == "" {
		return fault
	}
	if f.Events == 0 {
		f.first = fmt.Sprintf("%s: %v", d.place, fault)
	}
	f.Events++
	return nil
}

func (d *Decoder) setKey(value []byte) error {
	key, err := valueText(value, d.KeyField)
	if err == nil {
		// The name is not copied, because this runs for every row. Only an error keeps it.
		if err = segment.CheckStream(unsafe.String(unsafe.SliceData(key), len(key))); err != nil {
			err = fmt.Errorf("field %q: %w", d.KeyField, segment.CheckStream(string(key)))
		}
	}
	if err != nil {
		key = []byte(d.DefaultKey)
	}
	d.Key = key
	return d.fallBack(&d.Unrouted, err)
}

func (d *Decoder) setFieldTime(row *segment.Row, value []byte) error {
	text, err := valueText(value, d.TimeField)
	if err != nil {
		return err
	}
	return d.setTime(row, d.TimeField, text)
}

// FallbackWarning describes the fallbacks so far. It is empty if there were none.
func (d *Decoder) FallbackWarning() string {
	var parts []string
	if f := d.Unrouted; f.Events > 0 {
		parts = append(parts, fmt.Sprintf("%s without a usable stream name went to stream %q (first at %s)", printable.Count(f.Events, "event"), d.DefaultKey, f.first))
	}
	if f := d.Untimed; f.Events > 0 {
		parts = append(parts, fmt.Sprintf("%s without a usable time got the time of arrival (first at %s)", printable.Count(f.Events, "event"), f.first))
	}
	return strings.Join(parts, "; ")
}
