package relay

// Bootstrap is the shard of a connection to the entry's first port, which belongs to no shard.
const Bootstrap = -1

// View is how the client of one entry connection sees the deployment: shard N is broker N, and
// every broker has the same host name.
type View struct {
	// Host and Port are the entry's advertised name and bootstrap port.
	Host string
	Port int32
	// Shards is the number of shards that have a port, whether or not they exist.
	Shards int
	// Shard is the shard whose port the client connected to, or Bootstrap.
	Shard int
}

// PortOf returns the advertised port of a shard, if it has one.
func (v View) PortOf(shard int) (port int32, ok bool) {
	if shard < 0 || shard >= v.Shards {
		return 0, false
	}
	return v.Port + 1 + int32(shard), true
}
