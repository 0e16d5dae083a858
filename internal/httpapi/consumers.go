package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ConsumerOut is a consumer for machines.
type ConsumerOut struct {
	Shard  segment.Shard `json:"shard"`
	Name   string        `json:"name"`
	Cursor segment.Seq   `json:"cursor"`
	Lag    uint64        `json:"lag"`
}

// MadeConsumer is the answer to making one: what stands now, and why that is not what was
// asked for.
type MadeConsumer struct {
	ConsumerOut
	// Stood says that it was there before, and is as it was.
	Stood bool `json:"stood,omitempty"`
	// Clamped says that it begins elsewhere than asked: there are no rows yet up to the
	// position, or those behind it were given up.
	Clamped bool `json:"clamped,omitempty"`
}

// Limits of a pull: what one answer holds.
const (
	defaultPull = 1000
	// MaxPull rows of one pull; its bytes are bounded by the writer.
	MaxPull = 100_000
)

func (s *server) listConsumers(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	list, err := session.Consumers(r.Context(), ref)
	if err != nil {
		return err
	}
	out := make([]ConsumerOut, len(list))
	for i := range list {
		out[i] = consumerOut(ref.Shard, list[i])
	}
	reply(w, http.StatusOK, out)
	return nil
}

func consumerOut(shard segment.Shard, c localtier.ConsumerStatus) ConsumerOut {
	return ConsumerOut{Shard: shard, Name: c.Name, Cursor: c.Cursor, Lag: c.Lag}
}

func (s *server) getConsumer(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	got, err := session.Consumer(r.Context(), ref, r.PathValue("name"))
	if err != nil {
		return err
	}
	reply(w, http.StatusOK, consumerOut(ref.Shard, got))
	return nil
}

// putConsumer makes a consumer that begins behind ?after= (default: at the oldest row),
// or answers the one that stands.
func (s *server) putConsumer(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	text := r.URL.Query().Get("after")
	if text == "0" {
		text = ""
	}
	after, err := broker.ParseAfter("after", text, session.Chain(ref).Epoch)
	if err != nil {
		return err
	}
	got, err := session.CreateConsumer(r.Context(), ref, r.PathValue("name"), after)
	if err != nil {
		return err
	}
	if after.Bare && ref.Epoch == 0 {
		noteAssumedEpoch(w, after.Epoch)
	}
	reply(w, http.StatusOK, MadeConsumer{ConsumerOut: consumerOut(ref.Shard, got.ConsumerStatus), Stood: got.Existed, Clamped: got.Clamped})
	return nil
}

func (s *server) deleteConsumer(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	if err := session.RemoveConsumer(r.Context(), ref, r.PathValue("name")); err != nil {
		return err
	}
	reply(w, http.StatusOK, map[string]string{"status": "removed"})
	return nil
}

// pull streams the rows after a consumer's cursor, each with its token.
func (s *server) pull(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	limit, err := limitOf(r.URL.Query().Get("limit"), defaultPull, MaxPull)
	wait, waitErr := waitOf(r)
	if err = cmp.Or(err, waitErr); err == nil {
		s.stream(w, r, session, session.PullConsumer(r.Context(), ref, r.PathValue("name"), limit, wait), true)
	}
	return err
}

// ackConsumer moves a cursor to {"seq": N}, or to {"token": "e1.t3.4711"}, which is
// refused if the history went on without it.
func (s *server) ackConsumer(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef) error {
	row, err := acked(r)
	if err != nil {
		return err
	}
	got, err := session.AckConsumer(r.Context(), ref, r.PathValue("name"), row)
	if err != nil {
		return err
	}
	reply(w, http.StatusOK, consumerOut(ref.Shard, got))
	return nil
}

// acked reads the acknowledged row.
func acked(r *http.Request) (row broker.Position, _ error) {
	var in struct {
		Seq   *segment.Seq `json:"seq"`
		Token *string      `json:"token"`
	}
	const want = `use {"seq": N} or {"token": "e1.t3.4711"}`
	switch err := decodeBody(r, &in); {
	case err != nil:
		return row, fmt.Errorf("%w; %s", err, want)
	case (in.Seq == nil) == (in.Token == nil):
		return row, fmt.Errorf("%w: %s", broker.ErrInvalid, want)
	case in.Seq != nil:
		return broker.Position{Pos: segment.Pos{Seq: *in.Seq}, Bare: true}, nil
	case !strings.HasPrefix(*in.Token, "e"):
		return row, fmt.Errorf("%w: %q is not a token: use one returned by the server, or a seq", broker.ErrInvalid, *in.Token)
	}
	return broker.ParsePosition("token", *in.Token, 0)
}
