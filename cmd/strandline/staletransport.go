package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/strandline/strandline/client"
)

// staleIsFinal stops the client from retrying a change that a stale catalog refuses. A server can
// recover while its client waits, but a command that opens the catalog itself would wait forever.
type staleIsFinal struct{ http.RoundTripper }

func (s staleIsFinal) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusServiceUnavailable || r.Method == http.MethodGet {
		return resp, err
	}
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	var problem client.Problem
	if json.Unmarshal(body, &problem) == nil && problem.Code == "rolled-back" {
		resp.StatusCode = http.StatusConflict
	}
	return resp, nil
}
