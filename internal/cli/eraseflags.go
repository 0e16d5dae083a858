package cli

import (
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/schemas"
	"github.com/strandline/strandline/internal/rowformat"
)

// eraseFlags are the flags of erase. No error quotes one of their values.
type eraseFlags struct {
	stream, prefix, topic, reference string
	all, any, substring              bool
	dryRun, showRows                 bool
	keepReviewed, yes                bool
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
		{"contains", "match this `TEXT` as a whole value in any case, in the payload, key, headers or transaction ID"},
		{"contains-file", "like --contains with each line of this `FILE`"},
		{"key", "match Kafka records with exactly this `KEY`"},
		{"key-base64", "like --key for a binary `KEY`"},
		{"key-file", "like --key with each line of this `FILE`"},
		{"position", "match the row at this `POS` or token of --stream, or at PARTITION:OFFSET of --topic"},
		{"position-file", "like --position with each line of this `FILE`"},
	} {
		f.values[flag[0]] = flags.StringArray(flag[0], nil, flag[1])
	}
	flags.BoolVar(&f.all, "all", false, "a row must meet every condition: each path of --where, --contains and --key")
	flags.BoolVar(&f.any, "any", false, "a row needs to meet only one of several conditions")
	flags.BoolVar(&f.substring, "substring", false, "--contains also matches a part of a longer address, number or word")
	flags.StringVar(&f.reference, "reference", "", "store this text in the receipt, such as a ticket number; use no personal data")
	flags.BoolVar(&f.dryRun, "dry-run", false, "count the rows and delete nothing")
	flags.BoolVar(&f.showRows, "show-rows", false, "with --dry-run, print the rows that would be deleted, and the uncertain ones")
	flags.BoolVar(&f.keepReviewed, "keep-reviewed", false, "record in the receipt of --reference that you have reviewed the rows that this request has listed before, and keep them")
	flags.BoolVar(&f.yes, "yes", false, "delete without asking; required without a terminal")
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

// request takes the selection, the values and the choices only from the command line, so that no setting widens an erasure.
func (f *eraseFlags) request(typed func(flag string) bool, stdin io.Reader) (*eraseRequest, error) {
	r := &eraseRequest{sources: map[listName][]valueSource{}, showRows: f.showRows}
	r.Reference, r.DryRun, r.KeepReviewed = f.reference, f.dryRun, f.keepReviewed && typed("keep-reviewed")
	r.All, r.Any, r.Substring = f.all && typed("all"), f.any && typed("any"), f.substring && typed("substring")
	selections := slices.DeleteFunc([]string{"stream", "prefix", "topic"}, func(flag string) bool { return !typed(flag) })
	if len(selections) != 1 {
		return nil, usage("give exactly one of --stream, --prefix and --topic")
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
		return nil, usage("--%s is empty; give a name", selections[0])
	}
	v := valueReader{eraseRequest: r, stdin: stdin, given: map[string][]string{}}
	for flag, values := range f.values {
		if typed(flag) {
			v.given[flag] = *values
		}
	}
	if len(v.given) == 0 && r.KeepReviewed {
		return nil, usage("--keep-reviewed searches again; add it to the command that has listed the rows")
	}
	if len(v.given) == 0 {
		return nil, usage("give something to match: --where, --contains, --key or --position, or a file of such values")
	}
	if err := v.fill(); err != nil {
		return nil, err
	}
	return r, r.checkChoices()
}

// eraseRequest is a request, with the origin of each of its values.
type eraseRequest struct {
	client.EraseRequest
	sources  map[listName][]valueSource
	showRows bool
	schemas  *schemas.Registry // may be nil
}

// listName is the List and Path of a client.RefusedValue.
type listName struct{ list, path string }

// valueSource is the origin of consecutive values of a list.
type valueSource struct {
	Flag string `json:"flag"`
	Path string `json:"path,omitempty"`
	File string `json:"file,omitempty"`
	// Lines has a number for each value. Without a file, it counts the uses of the flag.
	Lines []int32 `json:"lines"`
}

// checkChoices names the flags, where a server would name the fields.
func (r *eraseRequest) checkChoices() error {
	switch {
	case r.All && r.Any:
		return usage("--all and --any exclude each other; choose one")
	case len(r.Where)+min(len(r.Contains), 1)+min(len(r.Keys), 1) > 1 && !r.All && !r.Any:
		return usage("there are several conditions (each path of --where, --contains, and --key); add --all if a row must meet each of them, or --any if one is enough")
	case r.All && len(r.Positions) > 0:
		return usage("--position erases its row whatever that has, so it cannot be combined with --all; use a separate command")
	case r.Substring && len(r.Contains) == 0:
		return usage("--substring applies only to --contains; give a text, or leave it out")
	case r.showRows && !r.DryRun:
		return usage("--show-rows needs --dry-run")
	case r.KeepReviewed && r.Reference == "":
		return usage("--keep-reviewed needs --reference, with the reference or the ID of the receipt")
	}
	return nil
}

// valueReader collects the values of the flags and their files.
type valueReader struct {
	*eraseRequest
	given map[string][]string
	stdin io.Reader // nil once it was read
}

func (v *valueReader) fill() (err error) {
	if err := v.readWhere(); err != nil {
		return err
	}
	if v.Contains, err = v.list("contains", listName{list: "contains"}, v.given["contains"], v.given["contains-file"]); err != nil {
		return err
	}
	if v.Positions, err = v.list("position", listName{list: "positions"}, v.given["position"], v.given["position-file"]); err != nil {
		return err
	}
	if v.Keys, err = v.list("key", listName{list: "keys"}, v.given["key"], v.given["key-file"]); err != nil {
		return err
	}
	for _, text := range v.given["key-base64"] {
		key, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return usage("a value of --key-base64 is not base64; use the standard alphabet with padding")
		}
		v.Keys = append(v.Keys, string(key))
	}
	v.noteTyped("key-base64", listName{list: "keys"}, len(v.given["key-base64"]))
	return nil
}

func (v *valueReader) noteTyped(flag string, name listName, count int) {
	source := valueSource{Flag: "--" + flag, Path: name.path}
	for i := range count {
		source.Lines = append(source.Lines, int32(i+1))
	}
	v.sources[name] = append(v.sources[name], source)
}

func (v *valueReader) list(flag string, name listName, typed, files []string) ([]string, error) {
	values := slices.Clone(typed)
	v.noteTyped(flag, name, len(typed))
	for _, value := range typed {
		if flag != "position" && strings.ContainsAny(value, ",;") {
			v.MaybeLists = append(v.MaybeLists, value)
		}
	}
	for _, file := range files {
		data, err := v.contents(file)
		if err != nil {
			return nil, usage("--%s-file: %w", flag, err)
		}
		read, err := readValueFile(data, flag, name.path)
		if err != nil {
			return nil, usage("--%s-file %s: %w", flag, file, err)
		}
		if len(values) == 0 { // a long list is not copied
			values = read.values
		} else {
			values = append(values, read.values...)
		}
		v.sources[name] = append(v.sources[name], valueSource{Flag: "--" + flag + "-file", Path: name.path, File: file, Lines: read.lines})
	}
	return values, nil
}

func (v *valueReader) readWhere() (err error) {
	if v.Where, err = rowformat.ParseWhere(v.given["where"]); err != nil {
		return usage("--where %w", err)
	}
	files := map[string][]string{}
	for _, text := range v.given["where-file"] {
		path, file, _ := strings.Cut(text, "=")
		if path == "" || file == "" {
			return usage("--where-file takes PATH=FILE, such as customer.id=ids.txt")
		}
		files[path] = append(files[path], file)
		if v.Where[path] == nil {
			v.Where[path] = []string{}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(v.Where)) {
		if v.Where[path], err = v.list("where", listName{"where", path}, v.Where[path], files[path]); err != nil {
			return err
		}
	}
	return nil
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
