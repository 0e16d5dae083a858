package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// ErrUnchecked accompanies the result of an erasure that has kept rows which may match, because they are
// uncertain, could not be searched, or are in streams of the prefix that the token does not cover. The
// certain matches are erased.
var ErrUnchecked = errors.New("some rows could not be checked")

// EraseRequest selects rows to erase. Set exactly one of Stream, Topic, Prefix and AllStreams. A row is
// erased if it certainly matches. The values are neither stored nor logged, and the request prints as "(redacted)".
type EraseRequest struct {
	Stream, Topic, Prefix string
	AllStreams            bool

	// Where has the values of each dotted path in a JSON payload. "42" matches that string and that number,
	// and so does that value inside JSON's quotes.
	Where map[string][]string
	// Contains has whole values to find in any case, in the payload, key, headers and transaction ID. A row that
	// has one only as a part of a longer address, number or word is uncertain, unless Substring is set.
	Contains  []string
	Substring bool
	// Keys are exact keys of Kafka records. They may have any bytes.
	Keys []string
	// Positions are positions or tokens in Stream, or PARTITION:OFFSET in Topic.
	Positions []string
	// Each path of Where is a condition, and so are Contains and Keys. Any of its values meets a condition. Several
	// conditions need All, if a row must meet each of them, or Any. Positions add their rows to the matches.
	All, Any bool
	// MaybeLists repeats up to 200 values that a person has typed with a comma or a semicolon, and may have meant
	// as several. The request is refused if one matches no row, unless it has matched in an earlier erasure.
	MaybeLists []string

	// Reference is stored in the receipt. A later request with the same reference continues its receipt.
	Reference string
	// KeepReviewed repeats a request that has failed with ErrUnchecked. It records in the receipt that the
	// caller has reviewed the unchecked rows, and keeps them. It needs the receipt's Reference, or its ID as that.
	KeepReviewed bool
	// DryRun only counts the rows.
	DryRun bool
	// Show, if set, gets each row that a dry run would delete, and each uncertain one. It needs the scope read too.
	// Its error ends the request.
	Show func(FoundRow) error
}

// FoundRow is a row that a dry run shows.
type FoundRow struct {
	// Verdict is RowMatched, RowSuperseded or RowUncertain. Only the last has a Reason.
	Verdict string `json:"verdict"`
	Reason  string `json:"reason,omitempty"`
	Stream  string `json:"stream"`
	// Position is EPOCH.SEQ, as EraseRequest.Positions takes it.
	Position string `json:"position"`
	// Text is for people. It has the first 64 KiB of the key, headers and payload, with control characters escaped.
	Text string `json:"text"`
}

// The verdicts of a FoundRow.
const (
	RowMatched    = "matched"
	RowSuperseded = "superseded" // deleted as an older value of a compacted key
	RowUncertain  = "uncertain"  // kept
)

// RefusedValue names the value because of which an erasure was refused, without quoting it.
type RefusedValue struct {
	// List is "contains", "keys" or "where". The last has a Path.
	List string `json:"list"`
	Path string `json:"path,omitempty"`
	// Index counts from 0.
	Index  int    `json:"index"`
	Reason string `json:"reason"`
}

// ValueMatches has the number of rows that each value has certainly matched, arranged like the request.
type ValueMatches struct {
	Where    map[string][]uint64 `json:"where,omitempty"`
	Contains []uint64            `json:"contains,omitempty"`
	Keys     []uint64            `json:"keys,omitempty"`
}

const redactedRequest = "(redacted)"

func (EraseRequest) String() string { return redactedRequest }

// GoString keeps the values out of %#v.
func (EraseRequest) GoString() string { return redactedRequest }

// LogValue keeps the values out of logs.
func (EraseRequest) LogValue() slog.Value { return slog.StringValue(redactedRequest) }

// Erased is the result of an erasure.
type Erased struct {
	// Rows matched, and were not erased before.
	Rows uint64 `json:"rows"`
	// Superseded rows are erased too, because they are older values of a compacted key whose newest value matched.
	Superseded uint64 `json:"superseded"`
	// Streams have any of those rows.
	Streams int `json:"streams"`
	// SelectedStreams were searched.
	SelectedStreams int `json:"selected_streams"`
	// LimitedTo has the prefixes that were searched, if the token covers only a part of the selection. The
	// result then comes with ErrUnchecked.
	LimitedTo []string `json:"limited_to,omitempty"`
	// Matches counts the rows of each value, and UnmatchedValues the values without one.
	Matches         ValueMatches `json:"matches,omitzero"`
	UnmatchedValues int          `json:"unmatched_values"`
	// MissingFields are paths of Where that only unchecked rows can have.
	MissingFields []string `json:"missing_fields,omitempty"`
	// Refusal is set in a dry run if deletion protection would refuse the erasure.
	Refusal string `json:"refusal,omitempty"`
	// Searched counts the rows that were read.
	Searched uint64 `json:"searched"`
	// Unchecked counts the rows that may match, and were kept. The sample has up to 1,000 ranges.
	Unchecked       uint64          `json:"unchecked"`
	UncheckedSample []UncheckedRows `json:"unchecked_sample,omitempty"`
	// Uncertain counts those of them that were read. The others are damaged, or outside the log.
	Uncertain uint64 `json:"uncertain,omitempty"`
	// Reviewed counts the rows that were kept because of KeepReviewed. They are not Unchecked.
	Reviewed uint64 `json:"reviewed,omitempty"`
	// Missing counts the positions whose rows were erased or deleted earlier. The sample has up to 1,000.
	Missing       uint64   `json:"missing,omitempty"`
	MissingSample []string `json:"missing_sample,omitempty"`
	DryRun        bool     `json:"dry_run,omitempty"`

	// Receipt is the receipt's ID. It and the other fields are zero in a dry run.
	Receipt string `json:"receipt,omitempty"`
	// ReceiptRows includes the rows of earlier requests with the same receipt.
	ReceiptRows uint64    `json:"receipt_rows,omitempty"`
	Reference   string    `json:"reference,omitempty"`
	State       string    `json:"state,omitempty"`
	Deadline    time.Time `json:"deadline,omitzero"`
	// Partial means that the receipt has gaps, of this request or an earlier one. It will not end as complete until they are closed.
	Partial bool `json:"partial,omitempty"`
}

// UncheckedRows is a range of rows that may match.
type UncheckedRows struct {
	// Stream is empty if the rows can be of any stream of a shard.
	Stream string   `json:"stream,omitempty"`
	First  Position `json:"first,omitzero"`
	Last   Position `json:"last,omitzero"`
	// Rows is an estimate unless the range is one row.
	Rows   uint64 `json:"rows"`
	Reason string `json:"reason"`
}

// Erase permanently deletes the rows that certainly match, and were acknowledged before the call. Once it has
// returned a result, no new read returns them. All other rows keep their positions. It takes about as long as
// reading the selection, and can be repeated after any error.
//
// If rows that may match remain, it returns both the result and ErrUnchecked. With ErrInvalid, nothing is
// erased: a prefix, field or position names nothing, or a value is too broad; see Problem.Value.
func (c *Client) Erase(ctx context.Context, r EraseRequest) (Erased, error) {
	out, err := c.erase(ctx, &r)
	p, refused := errors.AsType[*Problem](err)
	switch {
	case refused && p.Result != nil:
		return *p.Result, err
	case refused && strings.Contains(p.Detail, "the body has an unknown field"):
		return Erased{}, fmt.Errorf("erase: %w: %s runs an older release, which could delete other rows than these; upgrade it, or use another writer", ErrInvalid, p.Server)
	case err != nil:
		return Erased{}, err
	case out.Unchecked > 0 || len(out.LimitedTo) > 0: // a server of release 0.7.0 sends no error
		return out, fmt.Errorf("erase: %w", ErrUnchecked)
	}
	return out, nil
}

func (c *Client) erase(ctx context.Context, r *EraseRequest) (_ Erased, err error) {
	q := &call{
		op: "erase", method: http.MethodPost, path: "/v1/erasures", place: anywhere, repeat: true, streams: true,
		header: http.Header{"Content-Type": {"application/json"}},
	}
	if q.body, err = r.body(); err != nil {
		return Erased{}, fmt.Errorf("%s: %w", q.op, err)
	}
	a, err := c.do(ctx, q)
	if err != nil {
		return Erased{}, err
	}
	defer a.close()
	out, err := readErased(a, r.Show)
	if err != nil {
		return Erased{}, fmt.Errorf("%s: %w", q.op, err)
	}
	return out, nil
}

// readErased reads the shown rows, and then the result or the error. Status 200 alone proves nothing.
func readErased(a *answer, show func(FoundRow) error) (Erased, error) {
	limited := &io.LimitedReader{R: a.lines}
	for lines := json.NewDecoder(limited); ; {
		var line struct {
			Erased
			Row   *FoundRow `json:"row"`
			Error *Problem  `json:"error"`
		}
		limited.N = maxAnswer
		if err := lines.Decode(&line); err != nil {
			return Erased{}, fmt.Errorf("%w: the response of %s ended early; repeat the request: %w", ErrUnknown, a.server, err)
		}
		switch {
		case line.Error != nil:
			line.Error.Server = a.server
			return Erased{}, line.Error
		case line.Receipt != "" || line.DryRun:
			return line.Erased, nil
		case line.Row == nil || show == nil:
			return Erased{}, fmt.Errorf("%w: %s sent no receipt", ErrAnswer, a.server)
		}
		if err := show(*line.Row); err != nil {
			return Erased{}, err
		}
	}
}

func (r *EraseRequest) body() ([]byte, error) {
	if r.AllStreams && r.Prefix != "" {
		return nil, fmt.Errorf("%w: set either Prefix or AllStreams", ErrConfig)
	}
	// JSON would replace invalid bytes, and the server would then search for another text.
	texts := slices.AppendSeq([][]string{{r.Stream, r.Topic, r.Prefix, r.Reference}, r.Contains, slices.Collect(maps.Keys(r.Where))}, maps.Values(r.Where))
	for _, list := range texts {
		if slices.ContainsFunc(list, func(text string) bool { return !utf8.ValidString(text) }) {
			return nil, fmt.Errorf("%w: only keys may have bytes that are not UTF-8; convert the other values", ErrConfig)
		}
	}
	body := struct {
		Stream    string              `json:"stream,omitempty"`
		Topic     string              `json:"topic,omitempty"`
		Prefix    *string             `json:"prefix,omitempty"`
		Where     map[string][]string `json:"where,omitempty"`
		Contains  []string            `json:"contains,omitempty"`
		Keys      [][]byte            `json:"keys_base64,omitempty"`
		Positions []string            `json:"positions,omitempty"`
		Reference string              `json:"reference,omitempty"`
		DryRun    bool                `json:"dry_run,omitempty"`

		Substring    *bool `json:"substring,omitempty"`
		All          bool  `json:"all,omitempty"`
		Any          bool  `json:"any,omitempty"`
		KeepReviewed bool  `json:"keep_reviewed,omitempty"`
		ShowRows     bool  `json:"show_rows,omitempty"`

		MaybeLists []string `json:"maybe_lists,omitempty"`
	}{
		Stream: r.Stream, Topic: r.Topic, Where: r.Where, Contains: r.Contains, Positions: r.Positions, Reference: r.Reference, DryRun: r.DryRun,
		All: r.All, Any: r.Any, KeepReviewed: r.KeepReviewed, ShowRows: r.Show != nil, MaybeLists: r.MaybeLists,
	}
	// A server of release 0.7.0 would match substrings and any of several paths. It refuses this field, even if it is false.
	if r.Substring || len(r.Contains) > 0 || len(r.Where) > 1 {
		body.Substring = &r.Substring
	}
	if r.AllStreams || r.Prefix != "" {
		body.Prefix = &r.Prefix
	}
	for _, key := range r.Keys {
		body.Keys = append(body.Keys, []byte(key))
	}
	return json.Marshal(body)
}
