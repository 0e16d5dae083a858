// Package topics serves topics on top of a broker: their definitions and configs, the leaders of
// their partitions, produce, fetch and deletion. A partition is a stream whose rows have offsets.
//
// Each request takes a [Session], whose operations check the caller's rights. The package knows no
// wire protocol and never forwards: clients go to a partition's leader themselves.
package topics
