package httpapi

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/streams/streamops"
)

const topicPattern = "/v1/topics/{topic}"

// mainConfigs are reported even at their defaults.
var mainConfigs = []string{"cleanup.policy", "max.message.bytes", "message.timestamp.type", "retention.bytes", "retention.ms"}

func topicOut(t topics.Topic) sdk.Topic {
	out := sdk.Topic{Name: t.Name, Partitions: int(t.Partitions), Configs: map[string]string{}, Deleting: t.Deleting}
	out.Import = sdk.TopicImport{Phase: string(t.Import.Phase), Source: t.Import.Source, Started: t.Import.Started}
	for _, c := range t.Configs {
		if !c.Default || c.Cluster != nil || slices.Contains(mainConfigs, c.Name) {
			out.Configs[c.Name] = c.Value
		}
	}
	if factor := t.Factors.Of(0); factor > 1 {
		out.Configs[topics.FactorSetting] = strconv.Itoa(factor)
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
	q, session := r.URL.Query(), s.Stack.Topics.For(s.session(w, r))
	first, err := strconv.ParseUint(cmp.Or(q.Get("first"), "0"), 10, 31)
	if err != nil {
		return sdk.Topic{}, fmt.Errorf("%w: first=%.64q: use a partition's number", broker.ErrInvalid, q.Get("first"))
	}
	limit, err := limitOf(q.Get("limit"), topics.MaxPartitions, topics.MaxPartitions)
	if err != nil {
		return sdk.Topic{}, err
	}
	t, err := session.Topic(r.Context(), r.PathValue("topic"))
	if err != nil {
		return sdk.Topic{}, err
	}
	out := topicOut(t)
	out.Defaults, out.ClusterDefaults = map[string]string{}, map[string]string{}
	for _, c := range t.Configs {
		if c.Cluster != nil {
			out.ClusterDefaults[c.Name] = *c.Cluster
		}
		if c.Default {
			out.Defaults[c.Name] = c.Value
		}
	}
	partitions, err := session.Partitions(r.Context(), t.Name, int(first), limit)
	for _, p := range partitions {
		details := sdk.TopicPartition{Stream: p.Stream, Shard: uint32(p.Shard), Start: p.Start, End: p.End, Cleaned: p.Cleaned, CleanedAt: p.CleanedAt}
		details.Records, details.Bytes, details.SentBytes, details.Unpublished = p.Records, p.Bytes, p.SentBytes, p.Unpublished
		details.StoredBytes = p.StoredBytes
		if p.Leader.ID != topics.NoLeader {
			details.Leader = addressOf(p.Leader)
		}
		out.Details = append(out.Details, details)
	}
	return out, err
}

func addressOf(e topic.Endpoint) string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// partitionsOf returns -1 if the parameter is missing.
func partitionsOf(q url.Values) (int32, error) {
	if !q.Has("partitions") {
		return -1, nil
	}
	n, err := strconv.ParseUint(q.Get("partitions"), 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%w: partitions=%.64q: use 1 to %d", broker.ErrInvalid, q.Get("partitions"), topics.MaxPartitions)
	}
	return int32(n), nil
}

func (s *server) createTopic(w http.ResponseWriter, r *http.Request) (_ sdk.Topic, err error) {
	q, t := r.URL.Query(), topics.NewTopic{Name: r.PathValue("topic"), Configs: map[string]string{}}
	if t.Partitions, err = partitionsOf(q); err != nil {
		return sdk.Topic{}, err
	}
	if q.Has("retention") {
		age, err := streamops.ParseAge(q.Get("retention"))
		if err != nil {
			return sdk.Topic{}, fmt.Errorf("%w: retention=%.64q: %w", broker.ErrInvalid, q.Get("retention"), err)
		}
		t.Configs["retention.ms"] = topics.RetentionMillis(age)
	}
	if q.Has("max_message_bytes") {
		t.Configs["max.message.bytes"] = q.Get("max_message_bytes")
	}
	if err := AddConfigs(t.Configs, q.Get("configs")); err != nil {
		return sdk.Topic{}, err
	}
	if text, named := t.Configs[topics.FactorSetting]; named {
		delete(t.Configs, topics.FactorSetting)
		if t.Factor, err = topics.ParseFactor(text); err != nil {
			return sdk.Topic{}, err
		}
	}
	created, err := s.Stack.Topics.For(s.session(w, r)).CreateTopic(r.Context(), t)
	return topicOut(created), err
}

func (s *server) alterTopic(w http.ResponseWriter, r *http.Request) (sdk.Topic, error) {
	q, set, configs := r.URL.Query(), map[string]string{}, map[string]*string{}
	partitions, err := partitionsOf(q)
	if err = cmp.Or(err, AddConfigs(set, q.Get("configs"))); err != nil {
		return sdk.Topic{}, err
	}
	for name, value := range set {
		configs[name] = &value
	}
	for name := range strings.FieldsFuncSeq(q.Get("reset"), func(r rune) bool { return r == ',' }) {
		if configs[name] != nil {
			return sdk.Topic{}, fmt.Errorf("%w: config %.64q: either set or reset it", broker.ErrInvalid, name)
		}
		configs[name] = nil
	}
	t, err := s.Stack.Topics.For(s.session(w, r)).Reconfigure(r.Context(), r.PathValue("topic"), configs, partitions)
	return topicOut(t), err
}

// AddConfigs parses NAME=VALUE pairs. An item without a name continues the list before it.
func AddConfigs(configs map[string]string, text string) error {
	pairs, last := map[string][]string{}, ""
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, value, named := strings.Cut(item, "=")
		if !named {
			name, value = last, item
		}
		if _, taken := configs[name]; name == "" || taken || named && pairs[name] != nil {
			return fmt.Errorf("%w: config %.64q: use NAME=VALUE, and set each config once", broker.ErrInvalid, item)
		}
		pairs[name], last = append(pairs[name], value), name
	}
	for name, values := range pairs {
		configs[name] = strings.Join(values, ",")
	}
	return nil
}

func (s *server) deleteTopic(w http.ResponseWriter, r *http.Request) (sdk.Topic, error) {
	q, name, session := r.URL.Query(), r.PathValue("topic"), s.Stack.Topics.For(s.session(w, r))
	purge, err := boolParam(q, "purge")
	if err != nil {
		return sdk.Topic{}, err
	}
	if purge {
		receipt, err := session.PurgeTopic(r.Context(), name, q.Get("reference"))
		return sdk.Topic{Name: name, Receipt: receipt}, err
	}
	if q.Get("reference") != "" {
		return sdk.Topic{}, broker.ErrReferenceAlone
	}
	return sdk.Topic{Name: name}, session.DeleteTopic(r.Context(), name)
}
