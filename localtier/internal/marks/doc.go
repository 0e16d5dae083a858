// Package marks maintains a shard's marks: catalog records that tell the next owner which
// acknowledged rows it may lack. Store writes them, and Local decides when the shard needs the one for
// rows that only its disk has. Package stranded defines the records.
package marks
