package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Position is a position for machines.
type Position struct {
	Epoch segment.Epoch `json:"epoch"`
	Seq   segment.Seq   `json:"seq"`
}

// StreamOut is a stream as listed.
type StreamOut struct {
	Stream   string         `json:"stream"`
	LiveFrom Position       `json:"live_from"`
	Last     Position       `json:"last"` // absorbed
	Deleted  bool           `json:"deleted"`
	Created  time.Time      `json:"created"`
	Details  *StreamDetails `json:"details,omitempty"`
}

// Trimmed is the answer to a trim and to a delete.
type Trimmed struct {
	Stream   string   `json:"stream"`
	LiveFrom Position `json:"live_from"`
	Deleted  bool     `json:"deleted,omitempty"`
	Purging  bool     `json:"purging,omitempty"`
	// Unchanged means that a trim by time found no row to delete.
	Unchanged bool `json:"unchanged,omitempty"`
}

// Limits of a list.
const (
	defaultList = 1000
	// MaxList streams of one answer; after= goes on behind the last.
	MaxList     = 10_000
	maxTrimBody = 4 << 10
)

// list streams the names that begin with ?prefix= and come behind ?after=, in order.
func (s *server) list(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	limit, err := limitOf(q.Get("limit"), defaultList, MaxList)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	details, err := s.detailerFor(q)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	var lines [][]byte
	err = streamops.EachStream(r.Context(), s.Catalog, q.Get("prefix"), q.Get("after"), func(st *catalog.Stream) (_ bool, err error) {
		out := StreamOut{
			Stream: st.Name, LiveFrom: Position(st.LiveFrom), Last: Position(st.Last), Deleted: st.Deleted, Created: st.Created.UTC(),
		}
		if details != nil {
			if out.Details, err = details(r.Context(), st); err != nil {
				return false, err
			}
		}
		line, err := json.Marshal(out)
		lines = append(lines, line)
		return len(lines) < limit, err
	})
	if err != nil {
		s.fail(w, r, err)
		return
	}
	w.Header().Set("Content-Type", ndjsonType)
	out := newRowWriter(w, r)
	w.WriteHeader(http.StatusOK)
	for _, line := range lines {
		out.buf = append(append(out.buf, line...), '\n')
		if out.full() != nil {
			return // the client is gone
		}
	}
	_ = out.end() // likewise
}

func limitOf(text string, standard, most int) (int, error) {
	if text == "" {
		return standard, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("%w: limit=%q: must be 1 to %d", errBadRequest, text, most)
	}
	return n, nil
}

// trim gives up a stream's rows below a position.
func (s *server) trim(w http.ResponseWriter, r *http.Request) {
	out, err := s.trimmed(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, out)
}

func (s *server) trimmed(w http.ResponseWriter, r *http.Request) (out Trimmed, err error) {
	stream := r.PathValue("stream")
	if err := s.mayTrim(r.Context(), stream); err != nil {
		return out, err
	}
	below, before, err := belowOf(w, r)
	if err != nil {
		return out, err
	}
	if before != "" {
		return s.trimBefore(r.Context(), w, stream, before)
	}
	st, err := s.trimBelow(r, stream, below)
	return Trimmed{Stream: st.Name, LiveFrom: Position(st.LiveFrom)}, err
}

func (s *server) trimBelow(r *http.Request, stream, below string) (st catalog.Stream, err error) {
	pos, tok, err := positionOf("below", below, s.Epoch)
	if err == nil && tok != nil {
		err = s.Reader.Check(r.Context(), stream, *tok)
	}
	if err != nil {
		return st, err
	}
	if err := CheckBareTrim(r.Context(), s.Catalog, stream, below, pos); errors.Is(err, ErrAmbiguousSeq) {
		return st, fmt.Errorf("%w: %w", errBadRequest, err)
	} else if err != nil {
		return st, err
	}
	st, err = s.Trimmer.TrimStream(r.Context(), stream, pos)
	if !errors.Is(err, catalog.ErrBeyondTip) && !errors.Is(err, catalog.ErrNotFound) {
		return st, err
	}
	// What was appended just now is not absorbed yet: its owner makes it so.
	if flushed, flushErr := s.flushed(r.Context(), stream); flushErr != nil || !flushed {
		return st, errors.Join(flushErr, err)
	}
	return s.Trimmer.TrimStream(r.Context(), stream, pos)
}

// errNoTrimmer: this process only reads, and nobody is known who owns the stream's shard.
var errNoTrimmer = errors.New("this server cannot delete rows; send the request to a writer")

func (s *server) mayTrim(ctx context.Context, stream string) error {
	if err := segment.CheckStream(stream); err != nil || s.Trimmer != nil {
		return err
	}
	return cmp.Or(s.servedElsewhere(ctx, stream), errNoTrimmer)
}

// belowOf reads {"below": "SEQ or TOKEN"}; a bare number will do. The alternative is {"before": "TIME"}.
func belowOf(w http.ResponseWriter, r *http.Request) (below, before string, _ error) {
	var in struct {
		Below  json.RawMessage `json:"below"`
		Before string          `json:"before"`
	}
	const want = `send {"below": "SEQ or TOKEN"} with the first position to keep, or {"before": "TIME"}`
	if err := decodeBody(w, r, maxTrimBody, &in); err != nil {
		return "", "", fmt.Errorf("%w; %s", err, want)
	}
	text := string(in.Below)
	if strings.HasPrefix(text, `"`) {
		if err := json.Unmarshal(in.Below, &text); err != nil {
			return "", "", fmt.Errorf("%w: %w; %s", errBadRequest, err, want)
		}
	}
	if (text == "" || text == "null") == (in.Before == "") {
		return "", "", fmt.Errorf("%w: %s", errBadRequest, want)
	}
	return text, in.Before, nil
}

// decodeBody reads a small document with no members but those of to.
func decodeBody(w http.ResponseWriter, r *http.Request, most int64, to any) error {
	if err := mustBeJSON(r.Header); err != nil {
		return err
	}
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, most))
	d.DisallowUnknownFields()
	if err := d.Decode(to); err != nil {
		return fmt.Errorf("%w: read the body: %w", errBadRequest, err)
	}
	if d.More() {
		return fmt.Errorf("%w: read the body: unexpected data after the JSON document", errBadRequest)
	}
	return nil
}

// flushed makes what the stream's owner acknowledged absorbed, if that owner is here.
func (s *server) flushed(ctx context.Context, stream string) (bool, error) {
	src := streamSource{server: s, name: stream}
	t := src.owner()
	if t == nil {
		return false, nil
	}
	return true, t.writer.Flush(ctx)
}

// remove is flush, then trim through the tip, then listed as deleted. Another process's
// rows that are not absorbed yet can only be flushed there.
func (s *server) remove(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	purge, err := strconv.ParseBool(q.Get("purge"))
	if err != nil && q.Has("purge") {
		s.fail(w, r, fmt.Errorf("%w: purge=%q: use true or false", errBadRequest, q.Get("purge")))
		return
	}
	st, err := s.removed(r.Context(), r.PathValue("stream"))
	if err == nil && purge {
		if err = s.Trimmer.Arm(r.Context(), catalog.DutyPurge, catalog.StreamID(st.ID), "", 0); err != nil {
			err = fmt.Errorf("stream %q is deleted, but its purge was not scheduled; repeat the request: %w", st.Name, err)
		}
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, Trimmed{Stream: st.Name, LiveFrom: Position(st.LiveFrom), Deleted: true, Purging: purge})
}

func (s *server) removed(ctx context.Context, stream string) (st catalog.Stream, err error) {
	if err := s.mayTrim(ctx, stream); err != nil {
		return st, err
	}
	here, err := s.flushed(ctx, stream)
	if err != nil {
		return st, fmt.Errorf("delete %q: flush it first: %w", stream, err)
	}
	if !here {
		if err := s.servedElsewhere(ctx, stream); err != nil {
			return st, err
		}
	}
	return s.Trimmer.DeleteStream(ctx, stream)
}

// servedElsewhere is the owner's address while another process serves the stream. Nobody's
// rows are left to flush where there is none.
func (s *server) servedElsewhere(ctx context.Context, stream string) error {
	n, err := s.shardsOf(ctx, s.Epoch)
	if err != nil || n == 0 {
		return err
	}
	c := segment.Chain{Epoch: s.Epoch, Shard: segment.ShardOf(stream, n)}
	row, err := s.Catalog.Chain(ctx, c)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return nil
	case err != nil:
		return err
	case row.Closed || row.Address == "" || row.LeaseEnd.Before(time.Now()):
		return nil
	}
	return &localtier.NotOwnerError{Stream: stream, Shard: c.Shard, Owner: row.Address}
}
