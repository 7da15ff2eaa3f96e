// Package accesstest tests logins, ACLs and quotas by user against broker processes.
package accesstest
