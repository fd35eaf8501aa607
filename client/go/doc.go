// Package assent undoes the work of other services unless the caller's own database transaction commits, and
// publishes messages if and only if that transaction commits.
//
// A [Service] connects a database to an assent cluster. [Saga] and [TCC] declare its steps, [Service.Transaction]
// calls them, and [Service.Handler] serves their callbacks. [Service.Process] declares a function that runs such
// transactions over days. The manual's page "Go" describes the settings and the adapters.
package assent
