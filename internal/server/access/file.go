package access

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/textfile"
)

const (
	// MaxTokens bounds what one request costs: it is compared with all of them.
	MaxTokens    = 1000
	maxFileBytes = 1 << 20
	maxName      = 64
	// newFormat starts the line of a token with limits, an expiry or the view scope. To an older
	// server the line is a comment: it refuses that token, and still accepts the rest of the file.
	newFormat = "#!v2"
	// readStreamsFormat does the same for a token with ReadStreams.
	readStreamsFormat = "#!v3"
	// quotaFormat does the same for a token with a Quota.
	quotaFormat = "#!v4"
)

// Entry is one line of the file.
type Entry struct {
	Name   string
	Scopes []string
	Hash   Hash
	Limits
	Expires time.Time // zero if it never does
	Quota   Quota
}

// Line is the entry as it stands in a file.
func (e Entry) Line() string {
	// The hash comes last, so that a truncated line is invalid instead of unlimited.
	line := strings.Join(slices.Concat([]string{e.Name, strings.Join(e.Scopes, ",")}, e.restrictions(), []string{e.Hash.String()}), " ")
	if e.Quota != (Quota{}) {
		return quotaFormat + " " + line
	}
	if e.ReadStreams != nil {
		return readStreamsFormat + " " + line
	}
	if e.Limited() || !e.Expires.IsZero() || slices.Contains(e.Scopes, View) {
		return newFormat + " " + line
	}
	return line
}

// LineError is what is wrong with one line; it never quotes the line, which may hold a
// token that somebody put in the place of its hash.
type LineError struct {
	Line int
	Text string
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Text) }

// NewEntry checks a name and scopes, and makes the entry of a token.
func NewEntry(name, scopeList, token string) (Entry, error) {
	h, err := HashOf(token)
	if err != nil {
		return Entry{}, err
	}
	if err := checkName(name); err != nil {
		return Entry{}, err
	}
	list, err := parseScopes(scopeList)
	return Entry{Name: name, Scopes: list, Hash: h}, err
}

// readFile reads a token file. It has to be a file that not everybody may write. If the file can be
// read but not trusted, readFile returns its text with the error; otherwise that text is nil.
func readFile(path string) (text []byte, err error) {
	f, err := textfile.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	text, err = io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	switch {
	case err != nil:
		return nil, err
	case info.Mode().Perm()&0o002 != 0:
		return text, fmt.Errorf("%s is world-writable, so any local user could add a token: run chmod o-w on it", path)
	case len(text) > maxFileBytes:
		return text, fmt.Errorf("%s is larger than 1 MiB: %d tokens at most", path, MaxTokens)
	}
	return text, nil
}

// CheckFile returns the faults for which Open would refuse a token file. Each names the file.
func CheckFile(path string) error {
	text, err := readFile(path)
	if err != nil {
		return err
	}
	if _, err = parse(text); err != nil {
		return errors.New(path + ": " + strings.ReplaceAll(err.Error(), "\n", "\n"+path+": "))
	}
	return nil
}

// parse reads all lines and reports every fault at once. Lines are
//
//	NAME SCOPE[,SCOPE…] sha256:HEX   # and comments
//	#!v2 NAME SCOPE[,SCOPE…] [streams=PREFIX,…] [cursors=PREFIX,…] [expires=TIME] sha256:HEX
//	#!v3 the same, with read-streams=PREFIX,… after streams=
//	#!v4 the same, with [append-rate=SIZE] [max-reads=N]
//
// A file without a token is a fault. With an error, parse still returns the first valid line of each token.
func parse(data []byte) ([]Entry, error) {
	text, decodeErr := textfile.Decode(data)
	var entries []Entry
	var errs []error
	names, hashes := map[string]int{}, map[Hash]int{}
	n := 0
	for line := range strings.Lines(text) {
		n++
		e, empty, err := parseLine(line)
		if empty {
			continue
		}
		if err == nil && hashes[e.Hash] != 0 {
			err = fmt.Errorf("duplicate token (first used on line %d)", hashes[e.Hash])
		}
		if err != nil {
			errs = append(errs, &LineError{n, err.Error()})
			continue
		}
		if first := names[e.Name]; first != 0 {
			errs = append(errs, &LineError{n, fmt.Sprintf("duplicate name (first used on line %d): each token needs its own name", first)})
		} else {
			names[e.Name] = n
		}
		hashes[e.Hash] = n
		entries = append(entries, e)
	}
	switch {
	case decodeErr != nil:
		return entries, decodeErr
	case len(errs) > 0:
	case len(entries) == 0:
		errs = append(errs, errors.New("the file has no tokens: create one with strandline token new"))
	case len(entries) > MaxTokens:
		errs = append(errs, fmt.Errorf("%d tokens: %d at most", len(entries), MaxTokens))
	}
	return entries, errors.Join(errs...)
}

func parseLine(line string) (e Entry, empty bool, err error) {
	if words := strings.Fields(line); len(words) > 1 && slices.Contains([]string{newFormat, readStreamsFormat, quotaFormat}, words[0]) {
		_, line, _ = strings.Cut(line, words[0])
	}
	if at := strings.IndexByte(line, '#'); at >= 0 {
		line = line[:at]
	}
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return e, true, nil
	}
	for len(fields) > 3 && strings.Contains(fields[2], "=") {
		if err := e.parseRestriction(fields[2]); err != nil {
			return e, false, err
		}
		fields = slices.Delete(fields, 2, 3)
	}
	if len(fields) != 3 {
		return e, false, fmt.Errorf("found %d fields: expected NAME SCOPES [LIMITS] sha256:HASH, as printed by strandline token new", len(fields))
	}
	e.Name = fields[0]
	if err := checkName(e.Name); err != nil {
		return e, false, err
	}
	if e.Scopes, err = parseScopes(fields[1]); err != nil {
		return e, false, err
	}
	digits, ok := strings.CutPrefix(fields[2], hashPrefix)
	if !ok || len(digits) != 2*len(e.Hash) {
		return e, false, errors.New("the last field must be sha256: and 64 hex digits, not the token itself (see strandline token hash)")
	}
	if _, err := hex.Decode(e.Hash[:], []byte(digits)); err != nil {
		return e, false, errors.New("the hash must contain only hex digits")
	}
	return e, false, nil
}

func checkName(name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("the name has %d characters: must be 1 to %d", len(name), maxName)
	}
	for _, c := range []byte(name) {
		if !tokenChar(c) || c == '+' || c == '~' {
			return errors.New("a name may contain only letters, digits and -._/")
		}
	}
	return nil
}

// parseScopes reads append,read,admin.
func parseScopes(text string) ([]string, error) {
	var out []string
	for scope := range strings.SplitSeq(text, ",") {
		switch {
		case !slices.Contains(scopes, scope):
			return nil, fmt.Errorf("scopes must be a comma-separated list of %s", strings.Join(scopes, ", "))
		case slices.Contains(out, scope):
			return nil, fmt.Errorf("scope %s is given twice", scope)
		}
		out = append(out, scope)
	}
	return out, nil
}
