package httpapi

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/broker"
)

// maxBlankBody is how much of a body is read on a route that takes none.
const maxBlankBody = 64

var errUnwantedBody = fmt.Errorf("%w: this route takes no body, and nothing was changed; put its parameters in the query", broker.ErrInvalid)

// refuseIgnoredInput keeps a request from changing data with a default, where its sender gave a
// value that the route would not read.
func refuseIgnoredInput(r *route, req *http.Request) error {
	if r.Method == http.MethodGet || strings.HasSuffix(r.Pattern, "/pull") {
		return nil
	}
	if err := refuseEmptyValues(req); err != nil {
		return err
	}
	onlyQuery := r.Method != http.MethodPost || r.Pattern == topicPattern || r.Pattern == groupPattern
	if !onlyQuery || req.Body == nil {
		return nil
	}
	if req.ContentLength > maxBlankBody {
		return errUnwantedBody
	}
	body, err := io.ReadAll(io.LimitReader(req.Body, maxBlankBody+1))
	if err != nil {
		return fmt.Errorf("%w: read the body: %w", broker.ErrInvalid, err)
	}
	if blank := slices.Contains([]string{"", "{}", "null"}, strings.TrimSpace(string(body))); !blank || len(body) > maxBlankBody {
		return errUnwantedBody
	}
	return nil
}

// refuseEmptyValues finds the trace of an unset variable. It does not decode the query of every append.
func refuseEmptyValues(req *http.Request) error {
	for pair := range strings.SplitSeq(req.URL.RawQuery, "&") {
		name, value, _ := strings.Cut(pair, "=")
		emptyIsAValue := name == "prefix" || name == "name" || name == "txn"
		if name != "" && value == "" && !emptyIsAValue {
			return fmt.Errorf("%w: the parameter %.64q is empty; give it a value, or omit it", broker.ErrInvalid, name)
		}
	}
	return nil
}

// refuseLogsAck is for OTLP, whose senders may add other parameters for a proxy.
func (s *server) refuseLogsAck(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if queryOf(r).Has("ack") {
			s.fail(w, r, fmt.Errorf("%w: OTLP has no ack parameter; start the writer with --otlp-ack", broker.ErrInvalid))
			return
		}
		next(w, r)
	}
}
