package localtier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// Topics gives the Kafka listener access to the writer. Other programs append to and read a
// partition as a stream.
func (w *Writer) Topics() topic.Log { return topicLog{w} }

// topicLog implements topic.Log. It routes each call to the shard of its partition.
type topicLog struct{ w *Writer }

func (l topicLog) Prefix() *topic.PrefixCache { return l.w.limits.topics.Prefix() }

func (l topicLog) NoteImport(name string) { l.w.limits.topics.NoteImport(name) }

// check returns ErrInvalid unless a stream is a partition.
func (l topicLog) check(ctx context.Context, stream string) error {
	prefix, err := l.Prefix().Load(ctx, l.w.opts.Catalog)
	if err == nil && !prefix.Has(stream) {
		err = fmt.Errorf("%w: stream %q is not a partition of a topic", ErrInvalid, stream)
	}
	return err
}

// route returns the partitions of a stream's shard, if this writer may read it.
func (l topicLog) route(ctx context.Context, stream string) (*partitions.Shard, error) {
	if err := l.check(ctx, stream); err != nil {
		return nil, err
	}
	s, err := l.w.route(ctx, stream)
	if err != nil {
		return nil, err
	}
	return s.partitions, s.unreadableNow()
}

func (l topicLog) End(ctx context.Context, stream string) (topic.End, error) {
	s, err := l.route(ctx, stream)
	if err != nil {
		return topic.End{}, err
	}
	return s.End(ctx, stream)
}

func (l topicLog) NextOffset(ctx context.Context, stream string) (int64, error) {
	s, err := l.route(ctx, stream)
	if err != nil {
		return 0, err
	}
	return s.NextOffset(ctx, stream)
}

func (l topicLog) Begins(ctx context.Context, stream string, ended func(uint64) bool) (topic.Begins, error) {
	s, err := l.route(ctx, stream)
	if err != nil {
		return topic.Begins{}, err
	}
	return s.Begins(ctx, stream, ended)
}

func (l topicLog) Load(ctx context.Context, streams []string) error {
	if len(streams) == 0 {
		return nil
	}
	s, err := l.route(ctx, streams[0])
	if err != nil {
		return err
	}
	return s.LoadMany(ctx, streams)
}

func (l topicLog) Loaded(stream string) bool {
	return slices.ContainsFunc(l.w.held(), func(s *shardLog) bool { return s.partitions.Loaded(stream) })
}

func (l topicLog) InOutage() bool { return slices.ContainsFunc(l.w.held(), (*shardLog).inOutage) }

func (l topicLog) CatalogRespondedAt() time.Time { return l.w.limits.contact.lastResponse() }

// inOutage reports whether the shard appends without the catalog. A writer that has lost it also
// misses its heartbeats, so one slow absorb does not count.
func (s *shardLog) inOutage() bool {
	if s.auto == nil {
		return s.storer.stuck() && time.Since(s.limits.contact.lastResponse()) > 2*assign.Heartbeat
	}
	trust := s.auto.trust
	return trust.outage.Load() || !trust.good() && s.storer.stuck()
}

func (l topicLog) Reload(stream string) {
	for _, s := range l.w.held() {
		s.partitions.Unload(stream)
	}
}

func (l topicLog) Pause(ctx context.Context, prefixes []string) ([]segment.Shard, func(), error) {
	return l.w.pausePrefixes(ctx, prefixes)
}
