package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/strandline/strandline/internal/broker"
)

// conditionOf returns an append's expected last position, or "" if it is unconditional. The
// writer validates the position.
func conditionOf(r *http.Request, q url.Values) (string, error) {
	given := q["if_last"]
	for _, tag := range r.Header.Values("If-Match") {
		given = append(given, strings.Trim(tag, `"`))
	}
	for _, tag := range r.Header.Values("If-None-Match") {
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
