package schemas

import (
	"fmt"
	"strings"
)

// commonImports are files that registries supply themselves, so that schemas import them without a reference. Only the
// numbers and types of their fields matter here.
func commonImports() map[string]string {
	const head = `syntax = "proto3"; `
	files := map[string]string{
		"confluent/type/decimal.proto": head + "package confluent.type; " + message("Decimal", "bytes value, uint32 precision, int32 scale"),
		"confluent/meta.proto": head + "package confluent; " +
			message("Meta", "string doc, map<string,string> params, repeated string tags"),
	}
	google := func(file, text string) { files["google/type/"+file+".proto"] = head + "package google.type; " + text }
	google("calendar_period", enum("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"))
	google("color", `import "google/protobuf/wrappers.proto"; `+
		message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"))
	google("date", message("Date", "int32 year, int32 month, int32 day"))
	google("datetime", `import "google/protobuf/duration.proto"; `+message("TimeZone", "string id, string version")+
		message("DateTime", "int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos, "+
			"google.protobuf.Duration utc_offset, TimeZone time_zone"))
	google("dayofweek", enum("DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"))
	google("decimal", message("Decimal", "string value"))
	google("expr", message("Expr", "string expression, string title, string description, string location"))
	google("fraction", message("Fraction", "int64 numerator, int64 denominator"))
	google("interval", `import "google/protobuf/timestamp.proto"; `+
		message("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"))
	google("latlng", message("LatLng", "double latitude, double longitude"))
	google("localized_text", message("LocalizedText", "string text, string language_code"))
	google("money", message("Money", "string currency_code, int64 units, int32 nanos"))
	google("month", enum("Month", "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"))
	google("phone_number", "message PhoneNumber { "+message("ShortCode", "string region_code, string number")+
		"string e164_number = 1; ShortCode short_code = 2; string extension = 3; string preferred_domestic_carrier_code = 4; }")
	google("postal_address", message("PostalAddress", "int32 revision, string region_code, string language_code, string postal_code, "+
		"string sorting_code, string administrative_area, string locality, string sublocality, repeated string address_lines, "+
		"repeated string recipients, string organization"))
	google("quaternion", message("Quaternion", "double x, double y, double z, double w"))
	google("timeofday", message("TimeOfDay", "int32 hours, int32 minutes, int32 seconds, int32 nanos"))
	return files
}

// message declares fields with the numbers from 1 on.
func message(name, fields string) string {
	return declare("message", name, strings.Split(fields, ", "), 1)
}

// enum declares symbols with the numbers from 0 on.
func enum(name, symbols string) string { return declare("enum", name, strings.Fields(symbols), 0) }

func declare(kind, name string, members []string, first int) string {
	for i := range members {
		members[i] += fmt.Sprintf(" = %d;", first+i)
	}
	return fmt.Sprintf("%s %s { %s } ", kind, name, strings.Join(members, " "))
}
