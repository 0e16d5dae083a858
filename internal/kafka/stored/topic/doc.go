// Package topic defines how Kafka topics are stored: which streams are partitions, how a record
// maps to a row, and where a partition's offsets continue. It knows nothing of the Kafka protocol.
//
// Partition N of topic T is the stream PREFIX + T + "/" + N. Every writer stores an offset in each
// row of such a stream, whether or not the topic exists. Offsets count the rows from 0, and have a
// gap in three cases only:
//
//   - No row remains, and the saved End is older than the last row. The gap precedes all live rows.
//   - The topic was imported, and the source had deleted its first records (see Start).
//   - Rows at the end may have been lost (see RecordLoss). This gap of LossGap can be between live rows.
//
// A row without attributes comes from a writer that did not know the prefix yet. It has the offset
// after that of the row before it.
package topic
