package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"strconv"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/topics"
)

const topicPattern = "/v1/topics/{topic}"

func topicOut(t topics.Topic) sdk.Topic {
	out := sdk.Topic{Name: t.Name, Partitions: int(t.Partitions), Configs: map[string]string{}, Deleting: t.Deleting}
	for _, c := range t.Configs {
		out.Configs[c.Name] = c.Value
	}
	return out
}

func (s *server) listTopics(w http.ResponseWriter, r *http.Request) ([]sdk.Topic, error) {
	all, err := s.Stack.Topics.For(s.session(w, r)).Topics(r.Context())
	out := make([]sdk.Topic, len(all))
	for i, t := range all {
		out[i] = topicOut(t)
	}
	return out, err
}

func (s *server) describeTopic(w http.ResponseWriter, r *http.Request) (sdk.Topic, error) {
	session := s.Stack.Topics.For(s.session(w, r))
	t, err := session.Topic(r.Context(), r.PathValue("topic"))
	if err != nil {
		return sdk.Topic{}, err
	}
	out := topicOut(t)
	partitions, err := session.Partitions(r.Context(), t.Name)
	for _, p := range partitions {
		details := sdk.TopicPartition{Stream: p.Stream, Shard: uint32(p.Shard), Start: p.Start, End: p.End}
		if p.Leader.ID != topics.NoLeader {
			details.Leader = net.JoinHostPort(p.Leader.Host, strconv.Itoa(int(p.Leader.Port)))
		}
		out.Details = append(out.Details, details)
	}
	return out, err
}

func (s *server) createTopic(w http.ResponseWriter, r *http.Request) (sdk.Topic, error) {
	q, t := r.URL.Query(), topics.NewTopic{Name: r.PathValue("topic"), Partitions: -1, Configs: map[string]string{}}
	if q.Has("partitions") {
		n, err := strconv.ParseUint(q.Get("partitions"), 10, 31)
		if t.Partitions = int32(n); err != nil {
			return sdk.Topic{}, fmt.Errorf("%w: partitions=%.64q: use 1 to %d", broker.ErrInvalid, q.Get("partitions"), topics.MaxPartitions)
		}
	}
	if q.Has("retention") {
		age, err := streamops.ParseAge(q.Get("retention"))
		if err != nil {
			return sdk.Topic{}, fmt.Errorf("%w: retention=%.64q: %w", broker.ErrInvalid, q.Get("retention"), err)
		}
		t.Configs["retention.ms"] = strconv.FormatInt(age.Milliseconds(), 10)
	}
	if q.Has("max_message_bytes") {
		t.Configs["max.message.bytes"] = q.Get("max_message_bytes")
	}
	created, err := s.Stack.Topics.For(s.session(w, r)).CreateTopic(r.Context(), t)
	return topicOut(created), err
}

func (s *server) deleteTopic(w http.ResponseWriter, r *http.Request) (sdk.Topic, error) {
	name := r.PathValue("topic")
	return sdk.Topic{Name: name}, s.Stack.Topics.For(s.session(w, r)).DeleteTopic(r.Context(), name)
}
