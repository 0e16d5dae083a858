package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

// target is the only cluster that has methods that write.
type target struct{ *cluster }

// edit creates a topic or changes its configs. It always includes the state of the import, so the
// target refuses all of it for a topic that has other records or has been opened.
type edit struct {
	create   layout // zero for an existing topic
	state    importwire.State
	settings []setting
}

func (e edit) allSettings() []setting {
	return append(slices.Clone(e.settings), setting{name: importwire.Config, value: e.state.String()})
}

// probeName and probeEdit describe a topic that is only ever validated.
func probeName(n int) string { return fmt.Sprint("strandline-import-check-", n) }

func probeEdit(partitions int32, settings ...setting) edit {
	return edit{create: layout{partitions: partitions}, state: importwire.State{Phase: importwire.Copying, Source: "check"}, settings: settings}
}

type editMode bool

const (
	validateOnly editMode = true
	store        editMode = false
)

// apply returns the configs of new topics.
func (t target) apply(ctx context.Context, edits map[string]edit, mode editMode) results[configs] {
	var created, altered []string
	for _, name := range sortedKeys(edits) {
		if edits[name].create.exists() {
			created = append(created, name)
		} else {
			altered = append(altered, name)
		}
	}
	out := t.creation(edits, mode).run(ctx, t.cluster, created)
	maps.Copy(out, t.alteration(edits, mode).run(ctx, t.cluster, altered))
	return out
}

func (t target) validateOne(ctx context.Context, name string, e edit) error {
	return t.apply(ctx, map[string]edit{name: e}, validateOnly)[name].err
}

func (t target) creation(edits map[string]edit, mode editMode) batch[configs] {
	return batch[configs]{what: "creating the topic", send: func(ctx context.Context, page []string, out results[configs]) error {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.ValidateOnly = mode == validateOnly
		for _, name := range page {
			e := edits[name]
			created := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: e.create.partitions, ReplicationFactor: max(e.create.factor, 1)}
			for _, s := range e.allSettings() {
				created.Configs = append(created.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: s.name, Value: &s.value})
			}
			req.Topics = append(req.Topics, created)
		}
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Topics {
			found := configs{}
			for _, config := range r.Configs {
				found.add(config.Name, config.Value, kmsg.ConfigSource(config.Source))
			}
			out.set(r.Topic, found, errors.Join(codeError(r.ErrorCode, r.ErrorMessage), codeError(r.ConfigErrorCode, nil)))
		}
		return nil
	}}
}

func (t target) alteration(edits map[string]edit, mode editMode) batch[configs] {
	return batch[configs]{what: "changing the topic", send: func(ctx context.Context, page []string, out results[configs]) error {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = mode == validateOnly
		for _, name := range page {
			r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
			for _, s := range edits[name].allSettings() {
				change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s.name, Value: &s.value}
				if s.reset {
					change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
				}
				r.Configs = append(r.Configs, change)
			}
			req.Resources = append(req.Resources, r)
		}
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			out.set(r.ResourceName, nil, codeError(r.ErrorCode, r.ErrorMessage))
		}
		return nil
	}}
}

// grow adds the partitions that existing topics lack.
func (t target) grow(ctx context.Context, topics topicSet, mode editMode) results[struct{}] {
	names := slices.DeleteFunc(sortedKeys(topics), func(name string) bool { return !topics[name].lacksPartitions() })
	return batch[struct{}]{what: "adding partitions", send: func(ctx context.Context, page []string, out results[struct{}]) error {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.ValidateOnly = mode == validateOnly
		for _, name := range page {
			req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: topics[name].source.partitions})
		}
		resp, err := req.RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		for _, r := range resp.Topics {
			out.set(r.Topic, struct{}{}, codeError(r.ErrorCode, r.ErrorMessage))
		}
		return nil
	}}.run(ctx, t.cluster, names)
}

// mayBeRace reports an error that another importer, a lost response or stale metadata can cause.
func mayBeRace(err error) bool {
	return errors.Is(err, kerr.TopicAlreadyExists) || errors.Is(err, kerr.InvalidPartitions) || errors.Is(err, errStale)
}
