package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (v *verifier) setGroupOffsets(ctx context.Context) error {
	for group, offsets := range v.translated {
		if err := v.target.Retry(ctx, "setting the offsets of group "+group, func(ctx context.Context) error {
			return v.target.Admin.CommitAllOffsets(ctx, group, offsets)
		}); err != nil {
			return err
		}
	}
	return nil
}

// setReverseOffsets stores the target's ends as Connect offsets of the opposite direction, which
// then copies only later records.
func (v *verifier) setReverseOffsets(ctx context.Context) error {
	return v.source.Retry(ctx, "writing "+v.offsetTopic, func(ctx context.Context) error {
		if _, exists := v.source.topics[v.offsetTopic]; !exists {
			_, err := v.source.Admin.CreateTopic(ctx, 1, v.offsetReplicas, map[string]*string{"cleanup.policy": new("compact")}, v.offsetTopic)
			if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
				return err
			}
		}
		var records []*kgo.Record
		for _, p := range v.complete {
			r := &kgo.Record{Topic: v.offsetTopic}
			// Connect compares keys as bytes, so the order of the fields matters.
			r.Key = fmt.Appendf(nil, `["MirrorSourceConnector",{"cluster":%q,"partition":%d,"topic":%q}]`, v.target.Name, p.id.Index, p.id.Topic)
			if p.end.Target > 0 {
				r.Value = fmt.Appendf(nil, `{"offset":%d}`, p.end.Target-1)
			}
			records = append(records, r)
		}
		return v.source.Client.ProduceSync(ctx, records...).FirstErr()
	})
}

func (v *verifier) recordSwitch(context.Context) error {
	if err := v.saveSwitch(); err != nil {
		return err
	}
	fmt.Fprintf(v.out, "The groups' offsets are set. Start the clients on %s.\n", v.target.Name)
	return nil
}

func (v *verifier) saveSwitch() error {
	for _, p := range v.complete {
		back := position{Source: p.end.Target, Target: p.end.Source}
		v.progress.Partitions[checkpointKey(p.id, v.source, v.target)] = checkpoint{p.end, p.end}
		v.progress.Partitions[checkpointKey(p.id, v.target, v.source)] = checkpoint{back, back}
	}
	v.progress.Finished = v.flow.String()
	return v.progress.save()
}
