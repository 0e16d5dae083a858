package cli

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/textfile"
	"github.com/strandline/strandline/internal/rowformat"
)

// maxValueFileBytes fits the most values in UTF-16, with their line ends.
const maxValueFileBytes = 2 * (rowformat.MaxMatchBytes + 2*rowformat.MaxMatchValues)

// eraseFlags are the flags of erase. No error quotes one of their values.
type eraseFlags struct {
	stream, prefix, topic, reference string
	dryRun, yes                      bool
	values                           map[string]*[]string // by flag
}

func (f *eraseFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.stream, "stream", "", "search this stream")
	flags.StringVar(&f.prefix, "prefix", "", "search every stream whose name starts with this text; '' selects all")
	flags.StringVar(&f.topic, "topic", "", "search every partition of this Kafka topic")
	f.values = map[string]*[]string{}
	for _, flag := range [][2]string{
		{"where", "match a JSON field, as `PATH=VALUE` with a dotted path; 42 matches the number and the string, also if written in JSON's quotes"},
		{"where-file", "like --where with each line of a file, as `PATH=FILE`"},
		{"contains", "match this `TEXT` in any case, in the payload, key, headers or transaction ID"},
		{"contains-file", "like --contains with each line of this `FILE`"},
		{"key", "match Kafka records with exactly this `KEY`"},
		{"key-base64", "like --key for a binary `KEY`"},
		{"key-file", "like --key with each line of this `FILE`"},
		{"position", "match the row at this `POS` or token of --stream, or at PARTITION:OFFSET of --topic"},
		{"position-file", "like --position with each line of this `FILE`"},
	} {
		f.values[flag[0]] = flags.StringArray(flag[0], nil, flag[1])
	}
	flags.StringVar(&f.reference, "reference", "", "store this text in the receipt, such as a ticket number; use no personal data")
	flags.BoolVar(&f.dryRun, "dry-run", false, "count the rows and delete nothing")
	flags.BoolVar(&f.yes, "yes", false, "do not ask on a terminal")
}

// checkEmpty runs before the review of the flags, which would only warn.
func (f *eraseFlags) checkEmpty() error {
	for _, flag := range slices.Sorted(maps.Keys(f.values)) {
		if slices.Contains(*f.values[flag], "") {
			return usage("a value of --%s is empty; check the variable that it came from", flag)
		}
	}
	return nil
}

// request takes the selection and the values only from the command line, so that no setting widens an erasure.
func (f *eraseFlags) request(typed func(flag string) bool, stdin io.Reader) (client.EraseRequest, error) {
	r := client.EraseRequest{Reference: f.reference, DryRun: f.dryRun}
	selections := slices.DeleteFunc([]string{"stream", "prefix", "topic"}, func(flag string) bool { return !typed(flag) })
	if len(selections) != 1 {
		return r, usage("give exactly one of --stream, --prefix and --topic")
	}
	switch selections[0] {
	case "stream":
		r.Stream = f.stream
	case "topic":
		r.Topic = f.topic
	default:
		r.Prefix, r.AllStreams = f.prefix, f.prefix == ""
	}
	if r.Stream+r.Topic+r.Prefix == "" && !r.AllStreams {
		return r, usage("--%s is empty; give a name", selections[0])
	}
	v := valueReader{stdin: stdin, given: map[string][]string{}}
	for flag, values := range f.values {
		if typed(flag) {
			v.given[flag] = *values
		}
	}
	if len(v.given) == 0 {
		return r, usage("give something to match: --where, --contains, --key or --position, or a file of such values")
	}
	return r, v.fill(&r)
}

// valueReader collects the values of the flags and their files.
type valueReader struct {
	given map[string][]string
	stdin io.Reader // nil once it was read
}

func (v *valueReader) fill(r *client.EraseRequest) (err error) {
	if r.Where, err = v.where(); err != nil {
		return err
	}
	if r.Contains, err = v.list("contains"); err != nil {
		return err
	}
	if r.Positions, err = v.list("position"); err != nil {
		return err
	}
	if r.Keys, err = v.list("key"); err != nil {
		return err
	}
	for _, text := range v.given["key-base64"] {
		key, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return usage("a value of --key-base64 is not base64; use the standard alphabet with padding")
		}
		r.Keys = append(r.Keys, string(key))
	}
	return nil
}

func (v *valueReader) list(flag string) ([]string, error) {
	values := slices.Clone(v.given[flag])
	for _, name := range v.given[flag+"-file"] {
		lines, err := v.readFile(flag, name)
		if err != nil {
			return nil, err
		}
		values = append(values, lines...)
	}
	return values, nil
}

func (v *valueReader) where() (map[string][]string, error) {
	where := map[string][]string{}
	for _, text := range v.given["where"] {
		path, value, _ := strings.Cut(text, "=")
		if path == "" || value == "" {
			return nil, usage("--where takes PATH=VALUE, such as customer.id=42, and neither can be empty")
		}
		// Any of these would match nothing, which looks like a completed erasure.
		if strings.TrimSpace(path) != path || strings.HasPrefix(path, ".") || strings.HasPrefix(path, "$.") || strings.ContainsAny(path[len(path)-1:], "!<>~") {
			return nil, usage("--where tests only equality, of a plain dotted path; write it like customer.id=42")
		}
		where[path] = append(where[path], value)
	}
	for _, text := range v.given["where-file"] {
		path, name, _ := strings.Cut(text, "=")
		if path == "" || name == "" {
			return nil, usage("--where-file takes PATH=FILE, such as customer.id=ids.txt")
		}
		lines, err := v.readFile("where", name)
		if err != nil {
			return nil, err
		}
		where[path] = append(where[path], lines...)
	}
	return where, nil
}

func (v *valueReader) readFile(flag, name string) ([]string, error) {
	data, err := v.contents(name)
	if err != nil {
		return nil, usage("--%s-file: %w", flag, err)
	}
	values, err := valueLines(data)
	if err != nil {
		return nil, usage("--%s-file %s: %w", flag, name, err)
	}
	return values, nil
}

func (v *valueReader) contents(name string) ([]byte, error) {
	if name == "-" {
		in := v.stdin
		if in == nil {
			return nil, errors.New("only one flag can read standard input; put the other values in a file")
		}
		v.stdin = nil
		return io.ReadAll(io.LimitReader(in, maxValueFileBytes+1))
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	return io.ReadAll(io.LimitReader(file, maxValueFileBytes+1))
}

// valueLines skips blank lines. It refuses white space around a value, because keeping it could miss
// rows, and removing it could erase others.
func valueLines(data []byte) (values []string, _ error) {
	if len(data) > maxValueFileBytes {
		return nil, fmt.Errorf("one request can match %d MiB of values; split the file", rowformat.MaxMatchBytes>>20)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == "":
		case !utf8.ValidString(line) || strings.Contains(line, "\x00"):
			return nil, fmt.Errorf("line %d: %w; save the file as UTF-8", number, textfile.ErrEncoding)
		case trimmed != line:
			return nil, fmt.Errorf("line %d starts or ends with white space; remove that, or give the value on the command line", number)
		case len(values) == rowformat.MaxMatchValues:
			return nil, fmt.Errorf("one request can match %d values; split the file", rowformat.MaxMatchValues)
		default:
			values = append(values, line)
		}
	}
	if len(values) == 0 {
		return nil, errors.New("it has no values; write one per line")
	}
	return values, nil
}
