package topics

import (
	"cmp"
	"context"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// Import is a span of a source partition, for the partition with the same index.
type Import struct {
	Topic     string
	TopicID   UUID // if set, the topic must have it
	Partition int32
	Source    string
	topic.Imported
	// Arrived is as in Produce.
	Arrived time.Time
}

// Import is Produce for an importer. The topic's limits on sizes, keys and timestamps do not apply,
// because the source has admitted the records. Its further error kinds are ErrImport,
// topic.ErrImportOffset and topic.ErrImportStopped.
func (s *Session) Import(ctx context.Context, in Import) (topic.Pending, error) {
	for ctx.Err() == nil {
		open, err := s.openImported(ctx, &in)
		if err != nil {
			return nil, err
		}
		pending, err := s.importInto(ctx, open, in.Imported)
		if !open.needsReopening(ctx, err) {
			return pending, err
		}
		if !open.closed.Load() {
			s.close(func(_ Partition, other *partition) bool { return other == open })
		}
	}
	return nil, context.Cause(ctx)
}

func (s *Session) importInto(ctx context.Context, open *partition, span topic.Imported) (topic.Pending, error) {
	if open.unclaimed() {
		return nil, cmp.Or(s.claimPartitions(ctx, open), topic.ErrClosed)
	}
	if err := s.journalTopics(ctx, open); err != nil {
		return nil, err
	}
	return open.enqueueImport(ctx, span)
}

// CheckImport returns the errors of Import that depend on neither the records nor the offsets.
func (s *Session) CheckImport(ctx context.Context, in Import) error {
	_, err := s.openImported(ctx, &in)
	return err
}

func (s *Session) openImported(ctx context.Context, in *Import) (*partition, error) {
	if err := s.AuthorizeImport(ctx, in.Topic); err != nil {
		return nil, err
	}
	p := Produce{Topic: in.Topic, TopicID: in.TopicID, Partition: in.Partition, Arrived: in.Arrived}
	return s.openAdmitted(ctx, &p, func(rec Definition, name string) error {
		return rec.CheckImport(name, in.Source)
	})
}

// enqueueImport is enqueue for a span.
func (p *partition) enqueueImport(ctx context.Context, span topic.Imported) (topic.Pending, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.log.Served(), cancel)()
	span.Closed, span.TopicID = &p.closed, p.record.Load().ID
	return p.log.Topics().Import(ctx, p.stream, span)
}
