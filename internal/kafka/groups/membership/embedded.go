package membership

import "encoding/binary"

// This file has the formats that classic consumers embed in their metadata and assignments.

// decoder returns zeros after a failure.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) take(n int) (b []byte) {
	if d.failed = d.failed || n < 0 || n > len(d.rest); !d.failed {
		b, d.rest = d.rest[:n], d.rest[n:]
	}
	return b
}

// number reads a signed integer of 2 or 4 bytes.
func (d *decoder) number(size int) int {
	var n int32
	for _, b := range d.take(size) {
		n = n<<8 | int32(b)
	}
	if size == 2 {
		return int(int16(n))
	}
	return int(n)
}

func (d *decoder) nullable(size int) []byte { return d.take(max(d.number(size), 0)) }

func (d *decoder) array(element func()) {
	n := d.number(4)
	for d.failed = d.failed || n < 0; n > 0 && !d.failed; n-- {
		element()
	}
}

func (d *decoder) names() (names []string) {
	d.array(func() { names = append(names, string(d.take(d.number(2)))) })
	return names
}

func (d *decoder) partitions() map[string][]int32 {
	byName := map[string][]int32{}
	d.array(func() {
		name := string(d.take(d.number(2)))
		indexes := byName[name]
		d.array(func() { indexes = append(indexes, int32(d.number(4))) })
		byName[name] = indexes
	})
	return byName
}

// topicList returns the topics that every version of the metadata, or of an assignment, begins with.
func topicList(data []byte, assignment bool) (topics map[string]bool, ok bool) {
	d, topics := decoder{rest: data}, map[string]bool{}
	if d.number(2); assignment {
		for name := range d.partitions() {
			topics[name] = true
		}
	} else {
		for _, name := range d.names() {
			topics[name] = true
		}
	}
	if d.failed {
		return nil, false
	}
	return topics, true
}

// metadata is what a classic consumer joins with.
type metadata struct {
	Subscription
	version int
	owned   map[string][]int32
}

func decodeMetadata(data []byte) (m metadata, ok bool) {
	d := decoder{rest: data}
	m.version = d.number(2)
	m.Topics = sortedSet(d.names())
	d.nullable(4) // the assignor's own data
	if m.version >= 1 {
		m.owned = d.partitions()
	}
	if m.version >= 2 {
		d.number(4) // the generation
	}
	if m.version >= 3 {
		m.Rack = string(d.nullable(2))
	}
	return m, !d.failed && m.version >= 0
}

// decodeAssignment refuses one with an assignor's own data, which the group could not reproduce.
func decodeAssignment(data []byte) (byName map[string][]int32, ok bool) {
	if len(data) == 0 {
		return nil, true
	}
	d := decoder{rest: data}
	d.number(2)
	byName = d.partitions()
	return byName, len(d.nullable(4)) == 0 && !d.failed
}

// encodeAssignment uses the version of the member's metadata. All known versions have one layout.
func encodeAssignment(m *Member, partitions Partitions, names map[TopicID]string) []byte {
	own, _ := decodeMetadata(m.Protocols[0].Metadata)
	topics, be := partitions.ByTopic(), binary.BigEndian
	out := be.AppendUint32(be.AppendUint16(nil, uint16(min(own.version, 3))), uint32(len(topics)))
	for _, t := range topics {
		out = append(be.AppendUint16(out, uint16(len(names[t.Topic]))), names[t.Topic]...)
		out = be.AppendUint32(out, uint32(len(t.Indexes)))
		for _, index := range t.Indexes {
			out = be.AppendUint32(out, uint32(index))
		}
	}
	return append(out, 0xff, 0xff, 0xff, 0xff)
}
