package search

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
)

func mustQuery(t *testing.T, text, where string, ignoreCase bool) *Query {
	t.Helper()
	q, err := New(text, where, ignoreCase)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	return q
}

func TestTextIgnoresCaseOnRequest(t *testing.T) {
	f := func(text, in string, wantExact, wantFolded bool) {
		t.Helper()
		exact, folded := mustQuery(t, text, "", false).In([]byte(in)), mustQuery(t, text, "", true).In([]byte(in))
		if exact != wantExact || folded != wantFolded {
			t.Errorf("%q in %q: found %v, and ignoring case %v; want %v and %v", text, in, exact, folded, wantExact, wantFolded)
		}
	}
	f("Oslo", "to Oslo", true, true)
	f("oSLO", "to Oslo", false, true)
	f("zoë", "\xc3ZOË\xff", false, true)
	f("οδος", "ΟΔΟΣ", false, true)
	f("müller", `"M\u00dcLLER"`, false, true)
	f("\xff", "\xfe", false, false)
	f("[", "{", false, false)
}

func TestTextIsFoundInEverySpellingOfJSON(t *testing.T) {
	spellings := []string{
		`{"name":"Müller 😀","city":"Oslo","url":"a/b","says":"\"hi\", you","n":[1,2],"home":"Bergen,Norway","zip":1234}`,
		`{"name": "M\u00fcller \ud83d\ude00", "city": "Oslo", "url": "a\/b", "says": "\u0022hi\u0022, you", "n": [1, 2]}`,
		"\ufeff\r\n{\r\n\t\"name\" : \"M\\u00FCller 😀\",\r\n\t\"city\" : \"Oslo\",\r\n\"url\":\"a/b\"," +
			`"says":"\"hi\", you","n":[ 1 , 2 ]}`,
	}
	for text, want := range map[string]bool{
		"Müller": true, `M\u00fcller`: true, "r 😀": true, "a/b": true, `"hi", you`: true, `\"hi\", you`: true, "": true,
		`"city": "Oslo"`: true, `"city":"Oslo"`: true, `ity": "Os`: true, "Oslo\",\n  \"url\": \"a": true, `"n": [ 1, 2 ]`: true,
		"Muller": false, `"city": "Bergen"`: false, "Os lo": false, "Bergen, Norway": false, "12 34": false, `"city": " Oslo"`: false,
	} {
		for _, record := range spellings {
			if got := mustQuery(t, text, "", false).In([]byte(record)); got != want {
				t.Errorf("%q in %q: found %v", text, record, got)
			}
		}
	}

	// The stored bytes are searched too.
	for text, record := range map[string]string{"u00fc": `"\u00fc"`, `C:\new`: `C:\new`, " ": "a b", `\u`: `{"\u`} {
		if !mustQuery(t, text, "", false).In([]byte(record)) {
			t.Errorf("%q is not found in %q", text, record)
		}
	}
}

func TestComparisons(t *testing.T) {
	const record = "\ufeff " + `{"city":"Oslo","name":"M\u00fcller","total":12.50,"id":9007199254740993,"paid":true,"note":null,
		"a.b":{"first name":"Zoë","0":1},"items":[{"sku":"a","n":1},{"sku":"b","n":3}],"twice":1,"twice":2,"stra\u00dfe":"x","day":"2026-01-31"}`
	for where, want := range map[string]bool{
		`.city == "Oslo"`: true, `.city=='Oslo'`: true, `.city = “Oslo”`: true, `.city == "oslo"`: false, `.city != "Oslo"`: false,
		`.name == "Müller"`: true, `.name == "M\u00fcller"`: true, `.straße == "x"`: true, `.day >= "2026-01"`: true,
		`.total == 12.5`: true, `.total > 1e1`: true, `.total <= 12.5`: true, `.total < 12.5`: false, `.total == "12.50"`: true,
		`.id == 9007199254740993`: true, `.id == 9007199254740992`: false, `.id > 9007199254740992`: true,
		`.paid == true`: true, `.paid == FALSE`: false, `.note == null`: true, `.missing.deeper == null`: true, `.items != null`: true,
		`.missing < 5`: false, `.missing != 5`: true, `.city > 5`: false, `.twice == 2`: true, `. != null`: true,
		`."a.b"."first name" == "Zoë"`: true, `.["a.b"]["0"] == 1`: true, `."a.b"[0] == 1`: false, `.city[] == "Oslo"`: false,
		`.items[1].sku == "b"`: true, `.items[0].sku == "b"`: false, `.items[].n > 2`: true, `.items[].n > 3`: false, `.items[2] == null`: true,
		`.paid == true and .total > 20`: false, `.paid == true OR .total > 20 && .city == "x"`: true, `.total > 20 || .id < 0`: false,
	} {
		if got, _ := mustQuery(t, "", where, false).Holds([]byte(record)); got != want {
			t.Errorf("%s is %v", where, got)
		}
	}
	if got, _ := mustQuery(t, "", `.name == "MÜLLER"`, true).Holds([]byte(record)); !got {
		t.Error("letter case is not ignored")
	}
	for _, twice := range []string{`{"a":1,"a":2}`, `{"a":1,"\u0061":2}`} {
		if got, _ := mustQuery(t, "", `.a == 2`, false).Holds([]byte(twice)); !got {
			t.Errorf("the last member of %s does not count", twice)
		}
	}
}

func TestTextIsFoundBehindAPrefixAndWithinStrings(t *testing.T) {
	const plain = `{"name": "M\u00fcller", "city": "Oslo"}`
	once := `{"body":` + strconv.Quote(plain) + `}`
	for _, record := range []string{
		`12:00 INFO ` + plain, "\x00\x00\x00\x00\x07" + plain, `<13>a 5" disk: ` + plain, `[main] ` + plain,
		once, strconv.Quote(plain), `WARN ` + once, `{"log":` + strconv.Quote("INFO "+once) + `}`,
	} {
		for text, want := range map[string]bool{"Müller": true, `"city":"Oslo"`: true, `"name" : "Müller"`: true, "Muller": false, "Os lo": false} {
			if got := mustQuery(t, text, "", false).In([]byte(record)); got != want {
				t.Errorf("%q in %q: found %v", text, record, got)
			}
		}
	}
}

func TestComparisonsReadWhatLibrariesWrite(t *testing.T) {
	const record = `{"ratio": NaN, "low": -Infinity, "high": Infinity, "says": "NaN` + "\t\n" + `", "cents": "1000", "price": "9.90",
		"id": "9007199254740993", "zip": "007", "version": "1.10", "body": "{\"city\": \"Troms\\u00f8\"}", "last": 1}` + "\n\x00"
	for where, want := range map[string]bool{
		`.last == 1`: true, `.ratio == "NaN"`: true, `.high == "Infinity"`: true,
		`.ratio < 5`: false, `.ratio >= 5`: false, `.ratio != 5`: true, `.low < 0`: true, `.high > 1e300`: true,
		`.says == "NaN\t\n"`: true, `.body.city == "Tromsø"`: true, `.says.city == null`: true,
		`.cents > 500`: true, `.cents > "500"`: true, `.cents == 1000`: true, `.cents == "1000"`: true, `.price < 10`: true,
		`.id == 9007199254740993`: true, `.id == 9007199254740992`: false, `.zip == 7`: false, `.version == "1.1"`: false,
	} {
		if got, readable := mustQuery(t, "", where, false).Holds([]byte(record)); got != want || !readable {
			t.Errorf("%s is %v, and the record readable: %v", where, got, readable)
		}
	}
}

func TestOnlyJSONIsCompared(t *testing.T) {
	f := func(where, value string, want bool) {
		t.Helper()
		if holds, readable := mustQuery(t, "", where, false).Holds([]byte(value)); holds != want || readable != want {
			t.Errorf("%q on %.20q is %v, and the value readable: %v", where, value, holds, readable)
		}
	}
	for _, value := range []string{"", "text", `{"a":2`, `{"a":2} x`, `{"a":NaNa}`, "\x00\xff", strings.Repeat("[", 4<<20)} {
		f(".a != 1", value, false)
	}
	f(". > 5", "7", true)
	f(" ", "text", true)
}

func TestFaultyComparisonsAreExplained(t *testing.T) {
	for where, want := range map[string]string{
		`city == "Oslo"`:      `begins with a dot at "city`,
		`.city == Oslo`:       `a text in quotes, a number, true, false or null at "Oslo"`,
		`.city == "Oslo`:      `a text in quotes`,
		`.city`:               `>= at the end`,
		`.a == 1 .b == 2`:     `"and" or "or" at ".b`,
		`.a == 1 and`:         `begins with a dot at the end`,
		`.day == 2026-01-31`:  `"and" or "or" at "-01-31"`,
		`.a | length > 1`:     `at "| length`,
		`.path == "C:\users"`: `write a backslash as \\`,

		strings.Repeat(".a", 17) + " == 1":         "more than 16 steps",
		strings.Repeat(".a == 1 or ", 16) + ".a>1": "more than 16 comparisons",
	} {
		if _, err := New("", where, false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %s", where, err, want)
		}
	}
}

func FuzzIsJSONAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range []string{
		``, `{"a":[1,-0.5e+3,true,null,"\u00e9\/"]}`, `01`, `1.`, `-`, `1e`, `[1,]`, `{"a":1,}`, `"\x"`, `"\u12"`, "\"\n\"", "\"\xff\"", `nul`, `1 2`,
		strings.Repeat("[", 1000) + strings.Repeat("]", 1000), strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001),
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, want := isJSON(b), json.Valid(b); got != want {
			t.Errorf("%.80q: %v, want %v", b, got, want)
		}
	})
}
