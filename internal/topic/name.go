package topic

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/statetable"
	"github.com/strandline/strandline/segment"
)

// Prefix starts the stream names of all partitions. The zero value means that there are no topics.
type Prefix string

const (
	// DefaultPrefix is recorded unless the operator chooses another.
	DefaultPrefix Prefix = "topics/"
	// MaxName bounds a topic's name. A long prefix lowers the limit.
	MaxName = 180
	// MaxPartitions is the number of partitions that stream names have space for.
	MaxPartitions   = 100_000
	partitionDigits = 5
	maxPrefix       = 64

	// PrefixKey is the state record whose value is the prefix. It never changes.
	PrefixKey = statetable.Kafka + "prefix"
	// TopicKeys is followed by a topic's name. While that state record exists, the auditor does not
	// forget the topic's streams.
	TopicKeys = statetable.Kafka + "topics/"
)

// The errors of names and prefixes.
var (
	ErrName   = errors.New("invalid topic name")
	ErrPrefix = errors.New("cannot use the topic prefix")
)

// CheckName returns ErrName unless a topic can have this name.
func (p Prefix) CheckName(name string) error {
	if p.allows(name) {
		return nil
	}
	return fmt.Errorf("%w %.200q: use 1 to %d letters, digits, dots, underscores and hyphens", ErrName, name, p.maxName())
}

func (p Prefix) maxName() int { return min(MaxName, segment.MaxStreamName-len(p)-1-partitionDigits) }

func (p Prefix) allows(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > p.maxName() {
		return false
	}
	return !strings.ContainsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-'
	})
}

// Streams returns what the names of a topic's streams start with.
func (p Prefix) Streams(name string) string { return string(p) + name + "/" }

// Stream returns the stream of a partition.
func (p Prefix) Stream(name string, partition int32) string {
	return p.Streams(name) + strconv.Itoa(int(partition))
}

// Parse is the inverse of Stream. It reports false for a stream that cannot be a partition.
func (p Prefix) Parse(stream string) (name string, partition int32, ok bool) {
	rest, ok := strings.CutPrefix(stream, string(p))
	if !ok || p == "" {
		return "", 0, false
	}
	name, number, _ := strings.Cut(rest, "/")
	if number == "" || len(number) > partitionDigits || number[0] == '0' && number != "0" || !p.allows(name) {
		return "", 0, false
	}
	for _, c := range []byte(number) {
		if c < '0' || c > '9' {
			return "", 0, false
		}
		partition = 10*partition + int32(c-'0')
	}
	return name, partition, true
}

// Has reports whether a stream is a partition, and its rows therefore have attributes.
func (p Prefix) Has(stream string) bool {
	_, _, ok := p.Parse(stream)
	return ok
}

// Check returns ErrPrefix unless p can be recorded.
func (p Prefix) Check() error {
	if segment.CheckStream(string(p)) != nil || len(p) > maxPrefix || !strings.HasSuffix(string(p), "/") {
		return fmt.Errorf("%w %.200q: --kafka-prefix must be a stream name of at most %d bytes that ends with a slash", ErrPrefix, p, maxPrefix)
	}
	return nil
}

// LoadPrefix returns the recorded prefix, or "" if there is none yet.
func LoadPrefix(ctx context.Context, state catalog.StateStore) (Prefix, error) {
	r, err := state.GetState(ctx, PrefixKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return "", fmt.Errorf("read the topic prefix: %w", err)
	}
	return Prefix(r.Value), nil
}

// Existing returns a function that reports whether a stream belongs to a topic that exists now.
func Existing(ctx context.Context, state catalog.StateStore) (func(stream string) bool, error) {
	prefix, err := LoadPrefix(ctx, state)
	var records []catalog.StateRecord
	if prefix != "" {
		records, err = catalog.AllState(ctx, state, TopicKeys)
	}
	names := make(map[string]bool, len(records))
	for i := range records {
		names[strings.TrimPrefix(records[i].Key, TopicKeys)] = true
	}
	return func(stream string) bool {
		name, _, ok := prefix.Parse(stream)
		return ok && names[name]
	}, err
}

// StreamLister is the part of a catalog that RecordPrefix needs, besides its state store.
type StreamLister interface {
	Streams(ctx context.Context, after string, limit int) ([]catalog.Stream, error)
}

// RecordPrefix records want unless there is a prefix already, and returns the effective one. An
// empty want accepts any, and records the default. The error is ErrPrefix if another prefix is
// recorded or streams use this one. Call it inside journal.Batch.
func RecordPrefix(ctx context.Context, cat StreamLister, want Prefix) (Prefix, error) {
	state := statetable.Writable(cat)
	have, err := LoadPrefix(ctx, state)
	if have == "" && err == nil {
		if have = want; have == "" {
			have = DefaultPrefix
		}
		if err = have.create(ctx, cat, state); err != nil {
			// Another writer may have recorded one, and created streams under it.
			if other, _ := LoadPrefix(ctx, state); other != "" {
				have, err = other, nil
			}
		}
	}
	switch {
	case err != nil:
		return "", err
	case want != "" && want != have:
		return "", fmt.Errorf("%w %q: this deployment stores its topics under %q, which cannot change; remove --kafka-prefix", ErrPrefix, want, have)
	}
	return have, nil
}

func (p Prefix) create(ctx context.Context, cat StreamLister, state catalog.StateStore) error {
	if err := p.Check(); err != nil {
		return err
	}
	var deleted []catalog.Stream
	for after := string(p); strings.HasPrefix(after, string(p)); {
		page, err := cat.Streams(ctx, after, catalog.MaxPage)
		if err != nil {
			return fmt.Errorf("list the streams under %q: %w", p, err)
		}
		after = ""
		for _, s := range page {
			if after = s.Name; strings.HasPrefix(s.Name, string(p)) && !s.Deleted {
				return fmt.Errorf("%w %q: the stream %q already starts with it; choose another with --kafka-prefix", ErrPrefix, p, s.Name)
			}
			if p.Has(s.Name) {
				deleted = append(deleted, s)
			}
		}
	}
	for _, s := range deleted { // their offsets start at 0 too
		if _, err := state.UpdateState(ctx, End{Last: s.Last}.Put(s.Name, catalog.AnyVersion)); err != nil {
			return err
		}
	}
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: PrefixKey, Value: []byte(p)})
	return err
}
