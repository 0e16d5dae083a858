package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/segment"
)

// Problem is what a server refused a request with (RFC 9457). Codes are stable.
type Problem struct {
	Status int    `json:"status"`
	Code   string `json:"code"` // empty: the answer was no problem document
	Title  string `json:"title"`
	Detail string `json:"detail,omitempty"`
	// Owner is the URL where the shard is served, if the server knows (ErrNotOwner).
	Owner string `json:"owner,omitempty"`
	// First is the first seq that remains (ErrTrimmed, ErrDeleted; ErrDamage, where an operator
	// accepted the loss).
	First *segment.Seq `json:"first,omitempty"`
	// From is First with its epoch, as ReadOptions.From takes it. With ErrForked, it is the first
	// position that a restore from a backup did not keep.
	From string `json:"from,omitempty"`
	// Forked is the first seq that is not the token's history (ErrForked).
	Forked *segment.Seq `json:"forked,omitempty"`
	// Expect is the sequence after the last one that the shard has (ErrSequence). If it is lower
	// than the one sent, continue from sequence 1 under the new producer name NAME/resumed-SEQUENCE,
	// and do not resend acknowledged rows.
	Expect *uint64 `json:"expect,omitempty"`
	// Current is the stream's last position, or "none" (ErrCondition).
	Current string `json:"current,omitempty"`
	// Durable are the first rows of a refused append, which are there all the same (ErrPartial).
	Durable *Durable `json:"durable,omitempty"`
	// NotApplied means that the request reached no owner, although Code alone leaves that open.
	NotApplied bool `json:"not_applied,omitempty"`
	// Result is what an erasure has done nevertheless (ErrUnchecked).
	Result *Erased `json:"result,omitempty"`
	// Value is the value of an erasure that the server refuses (ErrInvalid).
	Value *RefusedValue `json:"value,omitempty"`
	// RequestID is how the server's log calls the request.
	RequestID string `json:"request_id,omitempty"`
	// RetryAfter is when to come back; 0: the server did not say.
	RetryAfter time.Duration `json:"-"`
	// Server is the URL that answered so.
	Server string `json:"-"`

	origin origin
}

// Durable are the first rows of an append, and where they stand.
type Durable struct {
	Rows  int           `json:"rows"`
	Epoch segment.Epoch `json:"epoch"`
	First segment.Seq   `json:"first"`
	Last  segment.Seq   `json:"last"`
}

func (p *Problem) Error() string {
	text := p.Detail
	if text == "" {
		text = p.Title
	}
	if p.Owner != "" && !strings.Contains(text, p.Owner) {
		text += "; its owner is " + p.Owner
	}
	if p.Code == "" {
		return fmt.Sprintf("%s answered %d: %s", p.Server, p.Status, text)
	}
	if p.Status >= http.StatusInternalServerError && p.RequestID != "" {
		return fmt.Sprintf("%s (%s, request %s)", text, p.Code, p.RequestID)
	}
	return fmt.Sprintf("%s (%s)", text, p.Code)
}

// codeStoreDenied is a 503 that is not retried, because only an operator can replace a refused key.
const codeStoreDenied = "store-denied"

// Is makes errors.Is(err, ErrTrimmed) and its like true.
func (p *Problem) Is(kind error) bool {
	switch kind {
	case ErrUnavailable:
		if p.Code == codeStoreDenied {
			return false
		}
		return p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests || p.Status == http.StatusInsufficientStorage
	case ErrPartial:
		return p.Durable != nil
	}
	return kinds[p.Code] == kind
}

// problemOf reads a refusal.
func problemOf(server string, status int, h http.Header, body []byte) *Problem {
	p := &Problem{}
	if json.Unmarshal(body, p) != nil || p.Code == "" {
		p = &Problem{Title: http.StatusText(status), Detail: fmt.Sprintf("%.200q", body)}
	}
	p.Status, p.Server, p.origin = status, server, originOf(h)
	if p.RequestID == "" {
		p.RequestID = h.Get("X-Request-Id")
	}
	p.RetryAfter = retryAfter(h.Get("Retry-After"))
	return p
}

// retryAfter reads seconds; a date is what proxies send.
func retryAfter(text string) time.Duration {
	if s, err := strconv.ParseUint(text, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		// No more than a Duration holds: beyond, it would be negative, or none at all.
		return time.Duration(min(s, uint64(math.MaxInt64/time.Second))) * time.Second //nolint:gosec // within
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(time.Until(at), 0)
	}
	return 0
}
