package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streamops"
)

const topicPattern = "/v1/topics/{topic}"

type topicOut struct {
	Topic      string            `json:"topic"`
	Partitions int32             `json:"partitions,omitempty"`
	Configs    map[string]string `json:"configs,omitempty"`
	Deleting   bool              `json:"deleting,omitempty"`
	Details    []partitionOut    `json:"details,omitempty"`
}

type partitionOut struct {
	Stream string `json:"stream"`
	Shard  uint32 `json:"shard"`
	Leader string `json:"leader,omitempty"`
	Start  int64  `json:"start"`
	End    int64  `json:"end"`
}

func topicOutOf(t broker.Topic) topicOut {
	out := topicOut{Topic: t.Name, Partitions: t.Partitions, Configs: map[string]string{}, Deleting: t.Deleting}
	for _, c := range t.Configs {
		out.Configs[c.Name] = c.Value
	}
	return out
}

func (s *server) listTopics(w http.ResponseWriter, r *http.Request) ([]topicOut, error) {
	topics, err := s.session(w, r).Topics(r.Context())
	out := make([]topicOut, len(topics))
	for i, t := range topics {
		out[i] = topicOutOf(t)
	}
	return out, err
}

func (s *server) describeTopic(w http.ResponseWriter, r *http.Request) (topicOut, error) {
	session := s.session(w, r)
	t, err := session.Topic(r.Context(), r.PathValue("topic"))
	if err != nil {
		return topicOut{}, err
	}
	out := topicOutOf(t)
	partitions, err := session.Partitions(r.Context(), t.Name)
	for _, p := range partitions {
		details := partitionOut{Stream: p.Stream, Shard: uint32(p.Shard), Start: p.Start, End: p.End}
		if p.Leader.ID != broker.NoLeader {
			details.Leader = net.JoinHostPort(p.Leader.Host, strconv.Itoa(int(p.Leader.Port)))
		}
		out.Details = append(out.Details, details)
	}
	return out, err
}

func (s *server) createTopic(w http.ResponseWriter, r *http.Request) (topicOut, error) {
	q, t := r.URL.Query(), broker.NewTopic{Name: r.PathValue("topic"), Partitions: -1, Configs: map[string]string{}}
	if q.Has("partitions") {
		n, err := strconv.ParseUint(q.Get("partitions"), 10, 31)
		if t.Partitions = int32(n); err != nil {
			return topicOut{}, fmt.Errorf("%w: partitions=%.64q: use 1 to %d", broker.ErrInvalid, q.Get("partitions"), broker.MaxPartitions)
		}
	}
	if q.Has("retention") {
		age, err := streamops.ParseAge(q.Get("retention"))
		if err != nil {
			return topicOut{}, fmt.Errorf("%w: retention=%.64q: %w", broker.ErrInvalid, q.Get("retention"), err)
		}
		t.Configs["retention.ms"] = strconv.FormatInt(age.Milliseconds(), 10)
	}
	if q.Has("max_message_bytes") {
		t.Configs["max.message.bytes"] = q.Get("max_message_bytes")
	}
	created, err := s.session(w, r).CreateTopic(r.Context(), t)
	return topicOutOf(created), err
}

func (s *server) deleteTopic(w http.ResponseWriter, r *http.Request) (topicOut, error) {
	name := r.PathValue("topic")
	return topicOut{Topic: name}, s.session(w, r).DeleteTopic(r.Context(), name)
}
