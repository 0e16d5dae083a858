package topics

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
)

// namesakePatience is short, because an append must not wait for an unreachable catalog.
const namesakePatience = 250 * time.Millisecond

// Namesake is a topic whose name was given as that of a stream. The zero value is none.
type Namesake struct {
	// Stream is the first partition that the caller may use.
	Stream string
	// Compacted topics refuse rows without a key.
	Compacted bool
	// Partitions is the number of partitions.
	Partitions int32
}

// FindNamesake checks no rights. It makes one query, and a second if the topic exists.
func FindNamesake(ctx context.Context, state catalog.StateStore, name string) (Namesake, error) {
	prefix, rec, err := readWithPrefix(ctx, state, name)
	return rec.namesake(prefix, name, func(string) bool { return true }), err
}

// Namesake logs no refusal for a topic that the caller may not see. A writer without topics makes no
// query, and one that cannot reach the catalog uses its last listing.
func (s *Session) Namesake(ctx context.Context, name string) (Namesake, error) {
	grant, err := s.caller.Grant(toDescribe)
	if err != nil {
		return Namesake{}, err
	}
	if s.broker.PrefixCache().Get() != "" && !s.VisibleTo(grant, name) {
		return Namesake{}, access.ErrLimited
	}
	withoutTopics := s.broker.TopicLog() != nil && s.broker.PrefixCache().Get() == ""
	if withoutTopics || topic.Prefix("").CheckName(name) != nil {
		return Namesake{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, namesakePatience)
	defer cancel()
	prefix, rec, err := readWithPrefix(ctx, s.broker.State(), name)
	if err != nil {
		prefix, rec = s.broker.PrefixCache().Get(), s.Cached(name)
	}
	return rec.namesake(prefix, name, func(stream string) bool { return grant.Allows(broker.OnPartition(name, stream)) }), nil
}

func readWithPrefix(ctx context.Context, state catalog.StateStore, name string) (topic.Prefix, Definition, error) {
	ctx = standby.Unconfirmed(ctx)
	stored, defaults, err := topic.Read(ctx, state, name)
	if err != nil {
		return "", Definition{}, err
	}
	rec, err := decodeTopic(stored[topic.TopicKeys+name], defaults)
	if !rec.exists() {
		return "", rec, err
	}
	prefix, err := topic.LoadPrefix(ctx, state)
	return prefix, rec, err
}

func (r Definition) namesake(prefix topic.Prefix, name string, allowed func(stream string) bool) Namesake {
	for i := int32(0); i < r.Partitions && !r.Deleting; i++ {
		if stream := prefix.Stream(name, i); allowed(stream) {
			return Namesake{stream, r.Configs.compacts(), r.Partitions}
		}
	}
	return Namesake{}
}
