package logcopy

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// followStarts deletes in the target what the source has deleted. All partitions share each round's requests.
func (c *Copier) followStarts() {
	wakeup.Poll{Every: c.tuning.trim}.Repeat(c.ctx, func() {
		var round sync.WaitGroup
		for _, t := range c.listTopics() {
			for _, p := range t.listPartitions() {
				if st := p.status(); st.needsTrim() {
					round.Go(func() { p.followStart(st) })
				}
			}
		}
		round.Wait()
	})
}

func (st status) needsTrim() bool { return st.targetStart < st.Start && st.Start <= st.Copied }

func (p *partition) followStart(st status) {
	// After the switch, a forgotten importer must not repeat the source's deletes.
	err := p.barrier(p.topic.ctx, st.target, st.Copied)
	if err == nil || errors.Is(err, errMoved) {
		err = p.trim(p.topic.ctx, st.target, st.Start)
	}
	if errors.Is(err, ErrNotCopying) {
		p.stop(err)
	}
	p.update(func(st *status) { st.trimErr = err })
}

func (p *partition) trim(ctx context.Context, target route, before int64) error {
	if _, err := p.copier.target.trims.do(ctx, target, before); err != nil {
		return fmt.Errorf("delete the records before offset %d in the target: %w", before, err)
	}
	p.update(func(st *status) { st.targetStart = before })
	return nil
}

func (w *writer) sendDeleteRecords(r *request[int64, struct{}]) []*call[int64, struct{}] {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: timeoutMillis}
	for _, calls := range r.topics {
		t := kmsg.DeleteRecordsRequestTopic{Topic: calls[0].topic}
		t.UnknownTags.Set(importwire.Tag, nil)
		for _, c := range calls {
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: c.index, Offset: c.query})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(w.ctx, w.client.Broker(int(r.broker)))
	if err != nil {
		return r.failRest(err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if c := r.claim(t.Topic, noID, p.Partition); c != nil {
				c.done(struct{}{}, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return r.failRest(errOmitted)
}
