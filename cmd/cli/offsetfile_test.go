package cli

import (
	"strings"
	"testing"
)

func TestOffsetFileForms(t *testing.T) {
	for _, text := range []string{
		"orders,0,1500", `"orders","0","1500"`, "\ufefforders;0;1500\r\n;;\r\n", "orders\t0\t1500\r", " orders , 0 , 1500 ,\n",
		"sep=;\norders;0;1500,00", "# a note\norders|0|1500.0", "\ng,orders,0,1500\n\"h,i\",orders,0,7\n\n",
		"Offsets of last Monday\n\n,Offset,Topic Name,Partition,Note\n,1500,orders,0,\"a, b\"",
		"GROUP  TOPIC   PARTITION  NEW-OFFSET \ng      orders  0          1500  \n",
	} {
		f, err := readOffsetFile(inputFile(t, text), "g")
		if err != nil || len(f.offsets) != 1 || f.offsets[topicPartition{"orders", 0}].offset != 1500 {
			t.Errorf("%q: %+v, %v", text, f, err)
		}
	}
	for text, want := range map[string]string{
		"": "no offsets", "h,orders,0,1": "no offsets for group g", "PK\x03\x04\x00": "save it as CSV",
		"a;0;1.000": `line 1: offset "1.000"`, "a,0,1.5E+09": "exponent", "a,-1,1": `partition "-1"`,
		"a,0,1\n\na,1,1,500": "line 3", "a,1,1,500\na,0,1": "line 2", "a,0\na,1,1": "line 1", "a,0,x\na,1,1": "line 1",
		"a,0,1\na,0,2": "has offset 1 in line 1", "topic,partition,current-offset,new-offset": "2 columns for the offset",
		"topic,partition,offset,note\na,0,1,\"x\na,1,1": "line 2: a quoted cell",
	} {
		if _, err := readOffsetFile(inputFile(t, text), "g"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestOffsetFileWithMissingTopicCommitsNothing(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	b.must("a\nb\nc\n", "produce", "orders")
	f := commandChecker(t, "--timeout 1m -b "+b.Listeners)
	const reset = "group reset-offsets g --execute --from-file "
	f(0, reset+inputFile(t, "g;orders;0;1\nh;orders;0;2\n"), "skipped 1 row of other groups")
	f(1, reset+inputFile(t, "orders,0,2\nORDERS,0,1500\n"), `line 2: there is no topic "ORDERS"; did you mean "orders"?`)
	f(1, reset+inputFile(t, "orders,0,2\n\norders,1,0\n"), "line 3: topic orders has no partition 1")
	f(0, "group reset-offsets g --all-topics --to-current --export", "orders,0,1\n")
}
