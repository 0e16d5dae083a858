package otlpconvert

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// Census is what a request holds, counted before anything of it is decoded: two bytes on
// the wire may become some hundred in memory.
type Census struct {
	Records  int
	Elements int // messages of any kind, records among them
}

// MaxDepth is where the decoder gives up, too.
const MaxDepth = 100

var errWire = errors.New("not a protobuf message of OTLP logs")

// message is a type of the OTLP schema that can hold any number of others.
type message int

const (
	leaf message = iota
	request
	resourceLogs
	resource
	scopeLogs
	scope
	record
	keyValue
	anyValue
	array
	list
)

// schema says which fields of a message are messages again.
var schema = [...]map[protowire.Number]message{
	leaf:         nil,
	request:      {1: resourceLogs},
	resourceLogs: {1: resource, 2: scopeLogs},
	resource:     {1: keyValue, 3: leaf},
	scopeLogs:    {1: scope, 2: record},
	scope:        {3: keyValue},
	record:       {5: anyValue, 6: keyValue},
	keyValue:     {2: anyValue},
	anyValue:     {5: array, 6: list},
	array:        {1: anyValue},
	list:         {1: keyValue},
}

// Survey counts a request.
func Survey(body []byte) (c Census, err error) { return c, c.count(body, request, 0) }

func (c *Census) count(b []byte, m message, depth int) error {
	if depth > MaxDepth {
		return errors.New("values are nested too deep: 100 levels at most")
	}
	inner := schema[m]
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return errWire
		}
		b = b[n:]
		kind, counted := inner[num]
		if typ != protowire.BytesType || !counted {
			if n = protowire.ConsumeFieldValue(num, typ, b); n < 0 {
				return errWire
			}
			b = b[n:]
			continue
		}
		text, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return errWire
		}
		b = b[n:]
		c.Elements++
		if kind == record {
			c.Records++
		}
		if kind == leaf {
			continue
		}
		if err := c.count(text, kind, depth+1); err != nil {
			return err
		}
	}
	return nil
}
