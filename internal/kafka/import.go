package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

var errImportAcks = refuse(codeInvalidRequiredAcks, "an import needs acks=all")

// enqueueSpan is enqueueBatch for a partition with importwire.Tag.
func (s *Server) enqueueSpan(ctx context.Context, session *topics.Session, req *produceRequest, t *producedTopic, p *producedPartition) error {
	span, err := importwire.ParseSpan(p.span)
	if err != nil {
		return refuse(codeInvalidRecord, "%v", err)
	}
	if req.acks != -1 {
		return errImportAcks
	}
	in := topics.Import{Topic: t.name, TopicID: t.id, Partition: p.index, Source: span.Source, Arrived: req.arrived}
	if err := session.CheckImport(ctx, in); err != nil {
		return err
	}
	pending, decoder := &pendingSpan{from: span.From}, spanDecoder{server: s, by: req.account, span: span, data: p.data}
	pending.stopped = decoder.each(ctx, func(part topic.Imported) error {
		in.Imported = part
		queued, err := session.Import(ctx, in)
		if err != nil {
			return err
		}
		pending.parts = append(pending.parts, queued)
		for i := range part.Batches {
			p.records += len(part.Batches[i].Records)
		}
		return nil
	})
	if len(pending.parts) == 0 {
		return pending.stopped
	}
	p.pending = pending
	return nil
}

// pendingSpan implements topic.Pending for the parts of a span. After an error, the first ones may be stored.
type pendingSpan struct {
	from    int64
	parts   []topic.Pending
	stopped error // why the remaining parts were not enqueued
}

func (p *pendingSpan) Time() int64 { return topic.NoTimestamp }

func (p *pendingSpan) Repeated() bool { return false }

func (p *pendingSpan) Wait(ctx context.Context) (int64, error) {
	var failed error
	stored := false
	for _, part := range p.parts {
		_, err := part.Wait(ctx)
		failed, stored = cmp.Or(failed, err), stored || err == nil
	}
	failed = cmp.Or(failed, p.stopped)
	if stored && errors.Is(failed, topic.ErrImportOffset) { // another importer came between two parts
		failed = fmt.Errorf("%w: %w", topic.ErrUncertain, failed)
	}
	return p.from, failed
}

// importSource returns the value of importwire.Tag.
func importSource(tags *kmsg.Tags) (source string, found bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == importwire.Tag {
			source, found = string(value), true
		}
	})
	return source, found
}

func isImportConfig(name string) bool {
	return name == importwire.Config || name == importwire.CheckpointConfig
}

func importConfigs(t topics.Topic) (out []describedConfig) {
	if t.Import.Phase != "" {
		out = append(out, importConfig(importwire.Config, t.Import))
	}
	if len(t.ImportChecked) > 0 {
		out = append(out, importConfig(importwire.CheckpointConfig, importwire.Checkpoint{TopicID: t.ID, Offsets: t.ImportChecked}))
	}
	return out
}

// importConfig is read-only, so that tools which copy configs leave it out.
func importConfig(name string, value fmt.Stringer) describedConfig {
	out := topicConfig(topics.TopicConfig{Name: name, Value: value.String(), Type: topics.String})
	out.ReadOnly = true
	return out
}
