//! The way to implement a generated gRPC service.

/// Does what `#[tonic::async_trait]` does, for methods with one request.
///
/// That attribute gives each method bounds on lifetimes. Under such bounds the compiler shares no proof that a type is
/// `Send`, and so proves it for the whole node again in each method. Here the body stands in a function without bounds.
///
/// The `impl` needs a doc comment: without one, rustfmt takes it for a type, and leaves it unformatted.
macro_rules! grpc_service {
    ($(#[$doc:meta])+ impl $service:ident for $server:ty {$(
        $(#[$attribute:meta])*
        async fn $method:ident(&$this:ident, $argument:tt: $request:ty $(,)?) -> $answer:ty $body:block
    )+}) => {
        $(#[$doc])+
        impl $service for $server {$(
            $(#[$attribute])*
            fn $method<'server: 'call, 'call>(
                &'server self,
                request: $request,
            ) -> futures::future::BoxFuture<'call, $answer>
            where
                Self: 'call,
            {
                trait MethodBody {
                    fn run_body(&self, request: $request) -> futures::future::BoxFuture<'_, $answer>;
                }
                impl MethodBody for $server {
                    fn run_body(&$this, $argument: $request) -> futures::future::BoxFuture<'_, $answer> {
                        Box::pin(async move $body)
                    }
                }
                self.run_body(request)
            }
        )+}
    };
}

pub(crate) use grpc_service;
