package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// topicHint prints a note if a command was given a Kafka topic's name instead of a stream's.
// It also tells an empty partition from a missing stream. A failed lookup is ignored.
type topicHint struct {
	app  *app
	cmd  *cobra.Command
	args []string
	// given is the stream, or with byPrefix the prefix. name is the topic that it may mean.
	given, name string
	byPrefix    bool

	// asPartition means that given ends in NAME/NUMBER.
	asPartition bool

	answered, shown, partitionExists atomic.Bool
}

// newTopicHint returns nil unless the command names streams, by a name that a topic can have.
func (a *app) newTopicHint(cmd *cobra.Command, args []string) *topicHint {
	h := &topicHint{app: a, cmd: cmd, args: args}
	switch pathOf(cmd) {
	case "append", "cat", "tail", "consume", "streams", "rm", "trim", "cursors ls", "cursors reset", "cursors rm":
		if len(args) > 0 {
			h.given = args[0]
		} else if f := cmd.Flag("prefix"); f != nil {
			h.given, h.byPrefix = f.Value.String(), true
		}
	case "retention set", "retention rm":
		h.given, h.byPrefix = args[0], true
	case "explain":
		h.given = args[0]
	}
	h.name = strings.TrimSuffix(h.given, "/")
	if !h.byPrefix {
		h.name = strings.TrimPrefix(h.name, string(topic.DefaultPrefix)) // the usual name of a partition, without its number
	}
	if name, ok := h.topicOfPartition(); ok {
		h.name, h.asPartition = name, true
	}
	if topic.Prefix("").CheckName(h.name) != nil {
		return nil
	}
	return h
}

// fromCatalog is for a command that has opened the deployment itself. h may be nil.
func (h *topicHint) fromCatalog(ctx context.Context, cat catalog.Catalog) {
	if h == nil || h.answered.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if found, err := topics.FindNamesake(ctx, cat, h.name); err == nil {
		h.show(found)
	}
}

// show prints at once, so that the note precedes a confirmation prompt or the wait of --follow.
func (h *topicHint) show(found topics.Namesake) {
	if h.asPartition {
		h.notePartition(found)
		return
	}
	includesTopic := h.byPrefix && strings.HasPrefix(found.Stream, h.given)
	if found.Stream == "" || includesTopic {
		return
	}
	h.shown.Store(true)
	fmt.Fprintf(h.app.err, "strandline: note: %s\n", printable.Text(h.text(found)))
}

// hintTransport adds the question to the command's own requests, until a server has responded.
type hintTransport struct {
	next http.RoundTripper
	hint *topicHint // may be nil
}

func (t hintTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	h := t.hint
	if h == nil || h.answered.Load() || !strings.Contains(r.URL.Path, "/v1/") {
		return t.next.RoundTrip(r)
	}
	r = r.Clone(r.Context())
	r.Header.Set(httpapi.TopicHeader, h.name)
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return resp, err
	}
	answer, _ := url.ParseQuery(resp.Header.Get(httpapi.TopicHeader)) // an invalid one counts as none
	if answer.Has("stream") && !h.answered.Swap(true) {
		partitions, _ := strconv.ParseInt(answer.Get("partitions"), 10, 32)
		h.show(topics.Namesake{Stream: answer.Get("stream"), Compacted: answer.Get("compacted") == "true", Partitions: int32(partitions)})
	}
	return resp, nil
}
