package export

import (
	"slices"

	"github.com/parquet-go/parquet-go"
)

// orderedGroup keeps its fields in order. A parquet.Group sorts them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

// parquetSchema puts the derived columns after those that every export has.
func parquetSchema(schema columns, derived []field) *parquet.Schema {
	base := parquet.SchemaOf(streamSchema{})
	switch schema {
	case topicColumns:
		base = parquet.SchemaOf(topicSchema{})
	case mixedColumns:
		base = parquet.SchemaOf(mixedSchema{})
	}
	if len(derived) == 0 {
		return base
	}
	root := orderedGroup{Group: parquet.Group{}, fields: slices.Clone(base.Fields())}
	for _, f := range derived {
		root.fields = append(root.fields, parquet.Group{f.name: parquet.Optional(f.parquetNode())}.Fields()...)
	}
	for _, f := range root.fields {
		root.Group[f.Name()] = f
	}
	return parquet.NewSchema(base.Name(), root)
}

func (f field) parquetNode() parquet.Node {
	switch {
	case f.kind == Int64Column:
		return parquet.Int(64)
	case f.kind == Float64Column:
		return parquet.Leaf(parquet.DoubleType)
	case f.kind == BoolColumn:
		return parquet.Leaf(parquet.BooleanType)
	case f.kind == TimestampColumn:
		return parquet.Timestamp(parquet.Microsecond)
	case f.repeats:
		return parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
	}
	return parquet.String()
}
