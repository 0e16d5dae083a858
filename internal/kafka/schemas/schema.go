package schemas

import (
	"cmp"
	"context"
	"errors"
	"regexp"
)

// The registry's names of the formats.
const (
	formatAvro     = "AVRO"
	formatProtobuf = "PROTOBUF"
	formatJSON     = "JSON"
)

const (
	// A schema's weight estimates its memory in bytes.
	baseWeight  = 4096
	tokenWeight = 384 // measured with a file of empty Protobuf messages
	maxWeight   = 16 << 20

	maxNameBytes = 256
)

var (
	errBadSchema   = errors.New("the schema is not valid")
	errLargeSchema = errors.New("the schema is too large or too deeply nested")
	errFormat      = errors.New("the schema is not Avro, Protobuf or JSON")
)

// schema is immutable.
type schema struct {
	format string
	weight int
	toJSON func(data []byte) ([]byte, error)
}

func compile(ctx context.Context, sources []source) (_ *schema, err error) {
	s := &schema{format: cmp.Or(sources[len(sources)-1].Format, formatAvro)}
	for _, src := range sources {
		weight, ok := weigh(src.Text)
		if file := src.descriptor(); file != nil {
			weight, ok = weighDescriptor(file.ProtoReflect(), 0)
		}
		if s.weight += baseWeight + len(src.Text) + weight; !ok || s.weight > maxWeight {
			return nil, errLargeSchema
		}
	}
	switch s.format {
	case formatAvro:
		s.toJSON, err = compileAvro(ctx, sources)
	case formatProtobuf:
		s.toJSON, err = compileProtobuf(sources)
	case formatJSON:
		s.toJSON = compactJSON
	default:
		err = errFormat
	}
	return s, err
}

func (s *schema) decode(data []byte) ([]byte, error) {
	if len(data) > maxDataBytes {
		return nil, errTooLarge
	}
	text, err := s.toJSON(data)
	if len(text) > maxTextBytes {
		return nil, errTooLarge
	}
	return text, err
}

// sourceToken matches the strings, comments, words and punctuation of both JSON and Protobuf.
var sourceToken = regexp.MustCompile(stringPattern + `|'(?:[^'\\]|\\.)*'|//.*|/\*(?s:.*?)(?:\*/|$)|\w+|[][{}<>.;,="']`)

// weigh runs before a parser sees the text. It refuses what would make the parser recurse deeply. A
// word's weight includes the names of its scopes, because the compiler stores every name in full.
func weigh(text string) (weight int, ok bool) {
	scopes := []int{0} // an upper estimate of the length of each open scope's full name
	longest, dots := 0, 0
	for rest := text; ; {
		at := sourceToken.FindStringIndex(rest)
		if at == nil {
			return weight, true
		}
		token, scope := rest[at[0]:at[1]], scopes[len(scopes)-1]
		rest = rest[at[1]:]
		switch token[0] {
		case '{', '[', '<':
			scopes = append(scopes, scope+longest)
		case '}', ']', '>':
			scopes = scopes[:max(len(scopes)-1, 1)]
		case '.':
			dots++
		case ';', ',', '=':
			dots = 0
		case '"', '\'', '/':
			if len(token) == 1 {
				return weight, true // the parser stops at this unterminated string
			}
			weight += tokenWeight
		default:
			longest = max(longest, len(token))
			weight += tokenWeight + scope
		}
		if len(scopes) > maxDepth || dots > maxDepth || longest > maxNameBytes {
			return 0, false
		}
	}
}
