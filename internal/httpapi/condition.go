package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline/strandline/internal/broker"
)

// conditionOf returns a request's expected last position, or "" if it is unconditional. The
// broker validates the position.
func conditionOf(r *http.Request, q url.Values) (string, error) {
	given := q["if_last"]
	for _, tag := range r.Header["If-Match"] {
		if tag == "*" {
			return "", fmt.Errorf("%w: If-Match: * is not supported; give the position of the stream's last row in If-Match or if_last, or omit the condition", broker.ErrInvalid)
		}
		given = append(given, strings.Trim(tag, `"`))
	}
	for _, tag := range r.Header["If-None-Match"] {
		if tag != "*" {
			return "", fmt.Errorf("%w: If-None-Match accepts only *, for an empty stream; put a position in If-Match", broker.ErrInvalid)
		}
		given = append(given, "none")
	}
	switch {
	case len(given) == 0:
		return "", nil
	case r.PathValue("stream") == "":
		return "", fmt.Errorf(`%w: a condition applies to one stream; put "if_last" in each stream's header line`, broker.ErrInvalid)
	case len(given) > 1 || given[0] == "":
		return "", fmt.Errorf("%w: give one condition, in if_last, If-Match or If-None-Match; use none for an empty stream", broker.ErrInvalid)
	}
	return given[0], nil
}

// refuseCondition is for routes that change something and cannot evaluate a condition.
func refuseCondition(h http.Header) error {
	for _, name := range []string{"If-Match", "If-None-Match"} {
		if len(h.Values(name)) > 0 {
			return fmt.Errorf("%w: this route cannot evaluate %s; remove the header", broker.ErrInvalid, name)
		}
	}
	return nil
}

// relayedTarget returns a request's path and query for its owner. It has the condition as if_last,
// which an older owner refuses where it would ignore the header. An owner needs no force.
func relayedTarget(r *http.Request) (string, error) {
	u, q := *r.URL, r.URL.Query()
	if len(r.Header["If-Match"])+len(r.Header["If-None-Match"]) == 0 && !q.Has("force") || r.Method == http.MethodGet || r.Method == http.MethodHead {
		return u.RequestURI(), nil
	}
	if _, err := url.ParseQuery(u.RawQuery); err != nil {
		return "", fmt.Errorf("%w: the query: %w", broker.ErrInvalid, err)
	}
	ifLast, err := conditionOf(r, q)
	if ifLast != "" {
		q.Set("if_last", ifLast)
	}
	q.Del("force")
	u.RawQuery = q.Encode()
	return u.RequestURI(), err
}
