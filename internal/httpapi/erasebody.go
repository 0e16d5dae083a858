package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// The body of an erasure has personal data, so no error here quotes any of it, as encoding/json would.

// maxEraseBodyBytes fits rowformat.MaxMatchBytes in base64, and the punctuation of the most values.
const maxEraseBodyBytes = 64 << 20

// maxParsedPaths is above the matcher's limit. It keeps the map small, whose entries cost more than other values.
const maxParsedPaths = 1000

// eraseBody is a request, whose Show the route sets.
type eraseBody struct {
	sdk.EraseRequest
	showRows bool
}

func readEraseRequest(r *http.Request) (eraseBody, error) {
	if err := mustBeJSON(r.Header); err != nil {
		return eraseBody{}, err
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return eraseBody{}, bodyError(err)
	}
	request, err := parseEraseRequest(body)
	if err != nil {
		return eraseBody{}, fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	return request, chargeBuilt(r, request.searchBytes())
}

// searchBytes estimates the matcher's tables, and the counts in the search and the response.
func (b *eraseBody) searchBytes() int64 {
	const countBytes = 32
	values := len(b.Contains) + len(b.Keys) + len(b.Positions)
	for _, list := range b.Where {
		values += len(list)
	}
	// Keys are copied, so they cost about as much as texts.
	texts := rowformat.Criteria{Where: b.Where, Contains: slices.Concat(b.Contains, b.Keys)}
	return texts.MemoryBytes() + int64(values)*countBytes
}

func parseEraseRequest(body []byte) (r eraseBody, _ error) {
	if rowformat.CheckObject(body) != nil {
		return r, errors.New(`the body is not a JSON object; send one like {"prefix": "events/", "where": {"customer.id": ["42"]}}`)
	}
	var seen []string
	for name, value := range rowformat.Members(body) {
		if err := setEraseField(&r, string(name), value); err != nil {
			return r, err
		}
		if slices.Contains(seen, string(name)) { // by now the name is known to be a field's
			return r, fmt.Errorf("%s is given twice; specify it once", name)
		}
		seen = append(seen, string(name))
	}
	return r, nil
}

func setEraseField(r *eraseBody, name string, value []byte) (err error) {
	switch name {
	case "stream":
		r.Stream, err = jsonString(value)
	case "topic":
		r.Topic, err = jsonString(value)
	case "prefix":
		r.Prefix, err = jsonString(value)
		r.AllStreams = r.Prefix == ""
	case "reference":
		r.Reference, err = jsonString(value)
	case "dry_run":
		r.DryRun, err = jsonBool(value)
	case "show_rows":
		r.showRows, err = jsonBool(value)
	case "keep_reviewed":
		r.KeepReviewed, err = jsonBool(value)
	case "substring":
		r.Substring, err = jsonBool(value)
	case "all":
		r.All, err = jsonBool(value)
	case "any":
		r.Any, err = jsonBool(value)
	case "where":
		r.Where, err = parseWhere(value)
	case "contains":
		r.Contains, err = appendValues(nil, value)
	case "keys":
		r.Keys, err = appendValues(r.Keys, value)
	case "keys_base64":
		r.Keys, err = appendBase64Values(r.Keys, value)
	case "maybe_lists":
		r.MaybeLists, err = appendValues(nil, value)
	case "positions":
		r.Positions, err = appendValues(nil, value)
	default:
		return errors.New("the body has an unknown field; use stream, prefix, topic, where, contains, keys, keys_base64, positions, " +
			"substring, all, any, maybe_lists, reference, keep_reviewed, dry_run and show_rows")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func jsonBool(value []byte) (bool, error) {
	if text := string(value); text == "true" || text == "false" {
		return text == "true", nil
	}
	return false, errors.New("use true or false")
}

func jsonString(value []byte) (text string, _ error) {
	if value[0] != '"' || json.Unmarshal(value, &text) != nil {
		return "", errors.New("use a string")
	}
	if rowformat.LossyJSON(value, text) {
		return "", errors.New("a string is not valid UTF-8, or has an incomplete surrogate pair; convert it")
	}
	return text, nil
}

func parseWhere(object []byte) (_ map[string][]string, err error) {
	if object[0] != '{' {
		return nil, errors.New(`use an object like {"customer.id": ["42"]}`)
	}
	where, count := map[string][]string{}, 0
	for path, values := range rowformat.Members(object) {
		before := where[string(path)]
		after, err := appendValues(before, values)
		if err != nil {
			return nil, err
		}
		where[string(path)] = after
		if len(where) > maxParsedPaths {
			return nil, errors.New("it has too many paths; split the request")
		}
		if count += max(len(after)-len(before), 1); count > rowformat.MaxMatchValues {
			return nil, errTooManyValues
		}
	}
	return where, nil
}

var errTooManyValues = fmt.Errorf("one request can have %d values; split them", rowformat.MaxMatchValues)

// appendValues takes a value or an array of them. A number or boolean is taken as its text.
func appendValues(dst []string, list []byte) ([]string, error) {
	values := slices.Values([][]byte{list})
	if list[0] == '[' {
		values = rowformat.Elements(list)
	}
	number := 0
	for value := range values {
		number++
		text, err := valueText(value)
		if err != nil {
			return nil, fmt.Errorf("value %d: %w", number, err)
		}
		if dst = append(dst, text); len(dst) > rowformat.MaxMatchValues {
			return nil, errTooManyValues
		}
	}
	return dst, nil
}

func valueText(value []byte) (string, error) {
	switch value[0] {
	case '"':
		return jsonString(value)
	case '{', '[', 'n':
		return "", errors.New("use a string, a number or a boolean")
	}
	return string(value), nil
}

func appendBase64Values(dst []string, list []byte) ([]string, error) {
	encoded, err := appendValues(nil, list)
	if err != nil {
		return nil, err
	}
	for i, text := range encoded {
		key, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, fmt.Errorf("value %d: use standard base64 with padding", i+1)
		}
		dst = append(dst, string(key))
	}
	return dst, nil
}
