package gcsstore

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// refusal is an error response of the JSON or the XML API.
type refusal struct {
	s3wire.Answer
	header http.Header
}

func readRefusal(resp *http.Response) *refusal {
	r := &refusal{header: resp.Header}
	r.Status, r.RequestID = resp.StatusCode, resp.Header.Get("X-Guploader-Uploadid")
	body, _ := readBody(resp) // a truncated document does not parse, and then the status decides
	r.Code, r.Message = parseError(body)
	return r
}

func parseError(body []byte) (code, message string) {
	var asJSON struct {
		Error struct {
			Message string
			Errors  []struct{ Reason string }
		}
	}
	if json.Unmarshal(body, &asJSON) == nil {
		if len(asJSON.Error.Errors) > 0 {
			code = asJSON.Error.Errors[0].Reason
		}
		return code, asJSON.Error.Message
	}
	var asXML struct {
		XMLName                xml.Name `xml:"Error"`
		Code, Message, Details string
	}
	if xml.Unmarshal(body, &asXML) != nil {
		return "", ""
	}
	return asXML.Code, cmp.Or(asXML.Details, asXML.Message)
}

// refusalWith returns the response in err if it has this status, and otherwise nil.
func refusalWith(err error, status int) *refusal {
	var r *refusal
	if errors.As(err, &r) && r.Status == status {
		return r
	}
	return nil
}

func (r *refusal) throttled() bool {
	switch r.Code {
	case "rateLimitExceeded", "userRateLimitExceeded":
		return true
	}
	return r.Status == http.StatusTooManyRequests
}

func (c call) refusedWith(r *refusal) *objstore.Error {
	failure := c.fail(nil, r)
	r.Hint, failure.Kind = c.classify(r)
	failure.RetryAfter = s3wire.RetryAfter(r.header, time.Now())
	overloaded := r.Status == http.StatusServiceUnavailable && r.Code != ""
	failure.Throttled = r.throttled() || overloaded
	return failure
}

func (c call) classify(r *refusal) (hint string, kind error) {
	if r.throttled() {
		return "", objstore.ErrUnavailable
	}
	switch r.Code {
	case "retentionPolicyNotMet", "objectUnderActiveHold":
		return "remove the retention policy or release the hold", objstore.ErrDenied
	case "orgPolicyConstraintFailed": // a 412 that is not about the object
		return "check the organization's policies", objstore.ErrDenied
	}
	switch r.Status {
	case http.StatusBadRequest:
		if strings.Contains(r.Message, "match calculated CRC32C") {
			return "data was corrupted in transit: if this persists, check the network and this machine's memory", objstore.ErrUnavailable
		}
	case http.StatusUnauthorized, http.StatusForbidden:
		return "check the credentials and their permissions on this bucket", objstore.ErrDenied
	case http.StatusNotFound:
		return c.classifyMissing(r)
	case http.StatusPreconditionFailed:
		return "", cmp.Or(c.unmet, objstore.ErrDenied)
	case http.StatusConflict:
		return "", objstore.ErrConflict
	case http.StatusRequestedRangeNotSatisfiable:
		return "", objstore.ErrRange
	case http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return "", objstore.ErrUnsupported
	case http.StatusRequestTimeout, http.StatusGone, statusClientClosed:
		return "", c.unknown()
	}
	if r.Status >= http.StatusInternalServerError { // Google does not promise that even a 503 changed nothing
		return "", c.unknown()
	}
	return "", objstore.ErrInvalid
}

const (
	statusClientClosed = 499
	hintMissingBucket  = "create the bucket, or correct the store's URL"
)

// classifyMissing tells a missing object from a missing bucket. The JSON API has one code for both,
// and its messages may change, so callers resolve any other 404 with a listing.
func (c call) classifyMissing(r *refusal) (hint string, kind error) {
	switch {
	case r.Code == "NoSuchKey", strings.HasPrefix(r.Message, "No such object"):
		return "", objstore.ErrNotFound
	case r.Code == "NoSuchBucket", strings.HasPrefix(r.Message, "The specified bucket does not exist"):
		return hintMissingBucket, objstore.ErrInvalid
	}
	return "the response does not say what was not found: check the endpoint", c.unknown()
}

// unexplained404 returns the response in err if it is a 404 that names neither object nor bucket.
func unexplained404(err error) *refusal {
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrInvalid) {
		return nil
	}
	return refusalWith(err, http.StatusNotFound)
}
