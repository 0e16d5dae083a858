package schemas

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/rowformat"
)

const (
	frameBytes = 5

	// These bound the memory and the time that one key or value takes.
	maxDataBytes = 1 << 20
	maxTextBytes = 2 << 20
	maxValues    = 200_000
	maxDepth     = 100

	// A request may cause maxMisses failed lookups per missPeriod, for keys and for values each.
	// Numeric keys often look framed, and must not use up the lookups of values or of other requests.
	maxMisses  = 8
	missPeriod = 30 * time.Second
)

var (
	errNoRegistry = errors.New("--schema-registry is not set")
	errMismatch   = errors.New("the data does not match the schema")
	errTooLarge   = errors.New("the data is too large to decode")
	errTooDeep    = errors.New("the data is nested too deeply")
	errMisses     = errors.New("too many schema lookups have failed")
)

// Decoder decodes the records of one request. It is not safe for concurrent use.
type Decoder struct {
	registry *Registry
	topic    string

	// What the request has used in the current period.
	since                  time.Time
	waited                 time.Duration
	keyMisses, valueMisses int
}

// NewDecoder returns a decoder, which reports only IDs if registry is nil. Unless topic is empty, it
// uses only the schemas of that topic's subjects. Otherwise, a caller could learn the field names of
// any schema by producing a record with its ID.
func NewDecoder(registry *Registry, topic string) *Decoder {
	return &Decoder{registry: registry, topic: topic}
}

// Key returns nil if the key is not framed.
func (d *Decoder) Key(ctx context.Context, key []byte) *rowformat.Decoded {
	return d.decode(ctx, key, &d.keyMisses)
}

// Value returns nil if the value is not framed.
func (d *Decoder) Value(ctx context.Context, value []byte) *rowformat.Decoded {
	return d.decode(ctx, value, &d.valueMisses)
}

func (d *Decoder) decode(ctx context.Context, data []byte, misses *int) *rowformat.Decoded {
	if len(data) < frameBytes || data[0] != 0 {
		return nil
	}
	id := int32(binary.BigEndian.Uint32(data[1:]))
	if id <= 0 {
		return nil
	}
	s, err := d.schema(ctx, id, misses)
	if err != nil {
		return &rowformat.Decoded{ID: id, Error: err.Error()}
	}
	text, err := limited(ctx, d.registry.decoding, errMismatch, func() ([]byte, error) { return s.decode(data[frameBytes:]) })
	if err != nil {
		return &rowformat.Decoded{ID: id, Type: s.format, Error: err.Error()}
	}
	return &rowformat.Decoded{ID: id, Type: s.format, Text: string(text)}
}

func (d *Decoder) schema(ctx context.Context, id int32, misses *int) (*schema, error) {
	if d.registry == nil {
		return nil, errNoRegistry
	}
	key := lookupKey{id, d.topic}
	if found, ok := d.registry.cached(key); ok {
		return found.schema, found.err
	}
	start := time.Now()
	if start.Sub(d.since) > missPeriod {
		d.since, d.waited, d.keyMisses, d.valueMisses = start, 0, 0, 0
	}
	switch {
	case d.waited >= lookupTimeout:
		return nil, errSlow
	case *misses >= maxMisses:
		return nil, errMisses
	}
	s, err := d.registry.lookup(ctx, key)
	d.waited += time.Since(start)
	if err != nil {
		*misses++
	}
	return s, err
}

// limited calls run while it holds a place in a semaphore. A panic in a library becomes onPanic.
func limited[T []byte | *schema](ctx context.Context, semaphore chan struct{}, onPanic error, run func() (T, error)) (_ T, err error) {
	select {
	case semaphore <- struct{}{}:
	case <-ctx.Done():
		return nil, errBusy
	}
	defer func() {
		<-semaphore
		if recover() != nil {
			err = onPanic
		}
	}()
	return run()
}
