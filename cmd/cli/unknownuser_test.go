package cli

import "testing"

func TestMisspelledUserDrawsAWarning(t *testing.T) {
	s := newSecured(t)
	s.serve()
	const once = "[^\n]*certificate or token\n$"
	s.want(0, `\*\nwarning: user amdin `+once, "", "acl allow -u amdin -u admin -u * -u CN=a -u User:ANONYMOUS --producer --topic t @admin")
	s.want(0, "warning: user User:admin "+once, "", "quota set --user User:admin producer_byte_rate=10MB @admin")
	s.want(0, "user=admin\n$", "", "quota set --user admin producer_byte_rate=10MB @admin")
	s.want(0, "127.0.0.0/8\n$", "", "acl deny -u admin --consumer --topic t --host 127.0.0.0/8 @admin")
}
