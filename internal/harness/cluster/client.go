//go:build unix

package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// callTimeout abandons a request to a frozen process.
const callTimeout = 4 * time.Second

// problemOf returns the server's refusal, or nil if there was no response.
func problemOf(err error) *client.Problem {
	p, _ := errors.AsType[*client.Problem](err)
	return p
}

// wroteNothing reports whether an append certainly failed.
func wroteNothing(err error) bool {
	if p := problemOf(err); p != nil {
		return slices.Contains([]string{"not-owner", "epoch-over", "backpressure", "disk-full", "busy", "sequence"}, p.Code)
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// transient reports whether the injected faults explain an error.
func transient(err error) bool {
	p := problemOf(err)
	if p == nil {
		return !errors.Is(err, client.ErrOrder)
	}
	switch p.Status {
	case http.StatusServiceUnavailable, http.StatusMisdirectedRequest, http.StatusInsufficientStorage:
		return true
	}
	return p.Code == "sequence" || p.Code == "forked"
}

// fetch makes one plain HTTP request. Static writers must answer it themselves, so that a
// former owner keeps receiving requests.
func (r *run) fetch(timeout time.Duration, method, target string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	r.must(err)
	if !r.auto {
		req.Header.Set("Strandline-Forward", "false")
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode == http.StatusOK {
		return text, err
	}
	p := &client.Problem{Status: resp.StatusCode, Server: target}
	if json.Unmarshal(text, p) != nil {
		p.Title = string(text)
	}
	if r.auto && p.Status == http.StatusMisdirectedRequest {
		r.complain("not forwarded: %v", p)
	}
	return nil, p
}

func streamPath(stream string) string { return "/v1/streams/" + url.PathEscape(stream) + "/rows" }

// row is a row that was read.
type row struct {
	stream  string
	seq     pos
	payload string
	offset  int64 // in a Kafka partition
}

func rowOf(r client.Row) row {
	return row{stream: r.Stream, seq: posOf(r.Pos()), payload: string(r.Payload)}
}

// decode reads NDJSON rows. A final error line is returned as the error.
func decode(text string) (out []row, err error) {
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var line struct {
			segment.Pos
			Stream, Payload string
			Base64          []byte `json:"payload_base64"`
			Offset          int64
			Error           *client.Problem
		}
		if err := d.Decode(&line); err != nil {
			return out, err
		}
		if line.Error != nil {
			return out, line.Error
		}
		out = append(out, row{line.Stream, posOf(line.Pos), line.Payload + string(line.Base64), line.Offset})
	}
	return out, nil
}
