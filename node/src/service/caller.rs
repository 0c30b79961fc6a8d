//! The caller of a request, with the token verified on this node.

use std::time::Duration;

use bailiwick_auth::{
    KeyMode, TokenRole, TokenScope, VerifiedToken, check_access, is_server_key, refuse_without_key,
};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Issuer, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_ledger::LedgerRefusal;
use bailiwick_node_users::crypto::UserDigest;
use bailiwick_node_users::{StoredRequestFacts, UserClaim};
use bailiwick_proto::caller::read_caller;
use bailiwick_proto::edge;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::routes::{AccessRule, PublicRequest};
use bailiwick_proto::validate::AttributeAccess;
use tokio::time::Instant;
use tonic::Request;

use super::ServiceContext;

/// The issuer of the residency audit's made-up persons. No real user has it.
pub(super) const PROBE_ISSUER: &str = "bailiwick-audit";

/// A caller whose token, if there is one, was verified here.
#[derive(Clone)]
pub(super) struct VerifiedCaller {
    /// `None` for an anonymous caller.
    pub(super) verified_token: Option<VerifiedToken>,
    /// The home and the age that an API key states for a guest.
    pub(super) guest: Option<VerifiedToken>,
    /// False for an entry of a batch of lists. It comes from a mailing list, so nothing of it is stored.
    pub(super) is_present: bool,
    /// The token itself, to be shown to the user's home.
    pub(super) token: Option<String>,
    /// The API key that came instead of a token. It never leaves this domain.
    pub(super) api_key: Option<String>,
    /// The kind of service of the calling app; `None` without a token or a key.
    pub(super) service: Option<Service>,
    /// False if no app would keep a consent receipt.
    pub(super) wants_receipt: bool,
    /// The place of the request, as the router says. It can only make the answer stricter or move it, since the
    /// home's law applies as well.
    pub(super) location: Jurisdiction,
    /// Other jurisdictions where the request may have been made. None of them has a stricter policy.
    pub(super) other_locations: Vec<Jurisdiction>,
    /// The global privacy control.
    pub(super) gpc: GlobalPrivacyControl,
    /// True if the router could not reach the user's home.
    pub(super) home_unreachable: bool,
    /// The time when the router received the request, by its clock; 0 if it does not say.
    pub(super) requested_at: UnixMillis,
    /// That time, or this node's if it is earlier or the router states none.
    pub(super) stated_at: UnixMillis,
    /// The time at which the router stops waiting, if it says so.
    pub(super) deadline: Option<Instant>,
}

impl VerifiedCaller {
    pub(super) fn is_anonymous(&self) -> bool {
        self.verified_token.is_none()
    }

    fn claims(&self) -> Option<&VerifiedToken> {
        self.verified_token.as_ref().or(self.guest.as_ref())
    }

    /// Returns the time for which the request can still wait for other nodes. The rest is for an answer without them.
    pub(super) fn time_for_peers(&self) -> Option<Duration> {
        Some(self.deadline?.saturating_duration_since(Instant::now()) * 3 / 4)
    }

    /// The home jurisdiction. Unless a key states one, the home of an anonymous caller is the location.
    pub(super) fn home(&self) -> &Jurisdiction {
        self.claims().map_or(&self.location, |verified| &verified.home)
    }

    /// The age band of the user that the request is about.
    pub(super) fn age_band(&self) -> AgeBand {
        self.claims().map_or(AgeBand::Unknown, |verified| verified.age_band)
    }

    /// The certainty of that age.
    pub(super) fn age_assurance(&self) -> AgeAssurance {
        self.claims().map_or(AgeAssurance::None, |verified| verified.age_assurance)
    }

    /// Returns whether the caller may raise a stored age or change a stored home.
    pub(super) fn can_correct_facts(&self) -> bool {
        let key = self.verified_token.as_ref().and_then(|token| token.api_key.as_ref());
        self.is_present && key.is_none_or(|key| key.can_correct_facts)
    }

    /// Returns the claim that the caller's facts make about the user.
    pub(super) fn to_claim<'a>(&self, stated: &'a StoredRequestFacts) -> UserClaim<'a> {
        if self.can_correct_facts() {
            UserClaim::Token(stated)
        } else {
            UserClaim::RestrictOnly(stated)
        }
    }

    /// The latest time at which the token can have been issued, if it says so.
    pub(super) fn issued_at_max(&self) -> Option<UnixMillis> {
        self.verified_token.as_ref()?.issued_at_max
    }

    /// The issuer and subject of the token; `None` for an anonymous caller.
    pub(super) fn user_identity(&self) -> Option<(&Issuer, &Subject)> {
        self.verified_token.as_ref().map(|verified| (&verified.issuer, verified.user_subject()))
    }

    /// Returns `Full` for an API key and for staff. A token that a key has minted has only a user's scopes.
    pub(super) fn attribute_access(&self) -> AttributeAccess {
        let mut scopes = self.verified_token.iter().flat_map(|token| &token.scopes);
        let is_staff = scopes.any(|scope| {
            use TokenScope::{CatalogWrite, Import, ItemsWrite};
            scope.is_for_staff() || matches!(scope, CatalogWrite | ItemsWrite | Import)
        });
        if is_staff || self.api_key.is_some() {
            AttributeAccess::Full
        } else {
            AttributeAccess::Public
        }
    }

    pub(super) fn is_guest(&self) -> bool {
        self.verified_token.as_ref().is_some_and(|token| token.role == TokenRole::Guest)
    }

    /// Returns whether this is a made-up person. Reports and the desk leave those out.
    pub(super) fn is_probe(&self) -> bool {
        self.user_identity().is_some_and(|(issuer, _)| issuer.as_str() == PROBE_ISSUER)
    }

    /// The user and the app that a consent receipt of this caller must name.
    pub(super) fn receipt_subject(&self) -> Option<(UserDigest, &str)> {
        if !self.wants_receipt {
            return None;
        }
        let verified = self.verified_token.as_ref()?;
        let digest = UserDigest::from_identity(&verified.issuer, verified.user_subject());
        Some((digest, &verified.app.azp))
    }

    /// The kind of service of the calling app, or `anonymous` without a token.
    pub(super) fn service_or(&self, anonymous: Service) -> Service {
        self.service.unwrap_or(anonymous)
    }

    /// Returns the facts that a decision reads, apart from the user's choices.
    pub(super) fn facts(&self, anonymous: Service) -> StoredRequestFacts {
        let mut facts = StoredRequestFacts {
            home: self.home().clone(),
            location: self.location.clone(),
            service: self.service_or(anonymous),
            age_band: self.age_band(),
            age_assurance: self.age_assurance(),
            gpc: self.gpc,
            stated_at: self.stated_at,
        };
        // Another device may still have a token from before a correction.
        if let Some(issued_at_max) = self.issued_at_max()
            && !facts.is_minor()
        {
            facts.stated_at = facts.stated_at.min(issued_at_max);
        }
        facts
    }

    /// Returns the facts as if the request were made at home.
    pub(super) fn facts_at_home(&self, anonymous: Service) -> StoredRequestFacts {
        StoredRequestFacts { location: self.home().clone(), ..self.facts(anonymous) }
    }

    /// Returns the token.
    ///
    /// # Errors
    /// A failure of kind `unauthenticated` without a token.
    pub(super) fn require_token(&self) -> Result<&VerifiedToken, Failure> {
        let missing = || match self.api_key {
            Some(_) => Failure::invalid_field("x-user", "x-user is missing; it names the user"),
            None => Failure::new(ErrorKind::Unauthenticated, "a bearer token is needed"),
        };
        self.verified_token.as_ref().ok_or_else(missing)
    }

    /// Says who gave the caller a scope, for the proof of a command. All domains read it, so it names no user.
    pub(super) fn describe_grant(&self, scope: TokenScope) -> Result<String, Failure> {
        let VerifiedToken { signer, app, .. } = self.require_scope(scope)?;
        Ok(format!("{signer} gave {scope} to the app {}", app.azp))
    }

    /// Returns the token if it allows `scope`.
    pub(super) fn require_scope(&self, scope: TokenScope) -> Result<&VerifiedToken, Failure> {
        let verified = self.require_token()?;
        verified.require_scope(scope)?;
        Ok(verified)
    }
}

fn parse_location(code: String) -> Result<Jurisdiction, Failure> {
    Jurisdiction::new(code)
        .map_err(|error| Failure::invalid_field("caller.location", error.to_string()))
}

impl ServiceContext {
    /// Returns the token of an administrator who may make a statement for all homes of this domain.
    pub(super) fn require_domain_admin<'a>(
        &self,
        caller: &'a VerifiedCaller,
    ) -> Result<&'a VerifiedToken, Failure> {
        let admin = caller.require_scope(TokenScope::ClusterAdmin)?;
        let homes = self.policy.list_homes(self.domain(), self.now());
        let Some(home) = homes.iter().find(|home| !admin.may_speak_for(home)) else {
            return Ok(admin);
        };
        let message = format!(
            "this also speaks for {home}, and the token's issuer may not; see the setting `homes`"
        );
        Err(Failure::new(ErrorKind::Refused, message))
    }

    /// Splits a router's request into its verified caller and its message. The caller's token has a scope that the
    /// method needs.
    pub(super) fn accept<T: PublicRequest>(
        &self,
        request: Request<T>,
    ) -> Result<(VerifiedCaller, T), Failure> {
        self.accept_for_method(T::METHOD, request)
    }

    /// Does the same for a message that several methods take.
    pub(super) fn accept_for_method<T>(
        &self,
        method: &str,
        request: Request<T>,
    ) -> Result<(VerifiedCaller, T), Failure> {
        Ok((self.admit_caller(method, read_caller(request.metadata())?)?, request.into_inner()))
    }

    /// Refuses a call to or from a domain that has closed.
    pub(super) fn require_open(&self, domain: &DomainId) -> Result<(), Failure> {
        if self.policy.is_closed(domain) {
            return Err(LedgerRefusal::Closed(domain.clone()).into());
        }
        Ok(())
    }

    /// Verifies the caller that a router has stated, for a method.
    pub(super) fn admit_caller(
        &self,
        method: &str,
        stated: edge::Caller,
    ) -> Result<VerifiedCaller, Failure> {
        self.require_open(self.domain())?;
        let mut caller = self.verify_caller(stated)?;
        let rule = AccessRule::of_method(method);
        check_access(rule, caller.verified_token.as_ref())?;
        caller.verified_token.iter().try_for_each(|token| token.role.check_method(method))?;
        if matches!(rule, AccessRule::Scoped(scopes) if scopes.iter().all(|scope| scope.is_for_staff()))
        {
            self.require_own_staff(caller.require_token()?)?;
        }
        let is_personal = method.starts_with("Person/");
        let key = caller.verified_token.as_ref().and_then(|token| token.api_key.as_ref());
        match key.map(|key| key.mode) {
            Some(KeyMode::Alone)
                if is_personal
                    || method == "Tokens/Create"
                    || matches!(rule, AccessRule::Open(_)) =>
            {
                caller.guest = caller.verified_token.take();
            }
            // An erasure or a move shows other domains a token.
            Some(KeyMode::ForUser) if is_personal => {
                caller.token = Some(self.mint_token(caller.require_token()?));
            }
            _ => {}
        }
        if is_personal {
            caller.require_token()?;
        }
        Ok(caller)
    }

    /// Checks that a token's home is this domain's. It needs no lease, since staff must be able to mend the law.
    pub(super) fn require_own_staff(&self, token: &VerifiedToken) -> Result<(), Failure> {
        let message = match self.policy.find_owner(&token.home) {
            Some(owner) if owner == *self.domain() => return Ok(()),
            Some(owner) => format!("the token's home is in domain {owner}"),
            None if token.homes.is_none() && self.policy.is_only_domain(self.domain()) => {
                return Ok(());
            }
            None => "the token's home is in no domain".to_owned(),
        };
        let message = format!("{message}; staff of {} need a home in it", self.domain());
        Err(Failure::new(ErrorKind::Refused, message))
    }

    fn verify_caller(&self, caller: edge::Caller) -> Result<VerifiedCaller, Failure> {
        let location = parse_location(caller.location)?;
        let other_locations =
            caller.other_locations.into_iter().map(parse_location).collect::<Result<_, _>>()?;
        let mut token = caller.token;
        let api_key = token.take_if(|bearer| is_server_key(bearer));
        let verified = match &api_key {
            Some(key) => {
                let user = caller.user.unwrap_or_default();
                Some(self.verify_server_key(
                    key,
                    &user,
                    &location,
                    bailiwick_auth::claim_to_header,
                )?)
            }
            None => {
                token.as_deref().map(|token| self.verify_token(token, self.now())).transpose()?
            }
        };
        Ok(VerifiedCaller {
            service: verified.as_ref().map(|verified| verified.app.service),
            wants_receipt: true,
            guest: None,
            is_present: true,
            verified_token: verified,
            token,
            api_key,
            location,
            other_locations,
            gpc: if caller.gpc { GlobalPrivacyControl::Sent } else { GlobalPrivacyControl::Absent },
            home_unreachable: caller.home_unreachable,
            requested_at: UnixMillis(caller.asked_ms),
            stated_at: match caller.asked_ms {
                0 => self.now(),
                asked_ms => self.now().min(UnixMillis(asked_ms)),
            },
            deadline: caller.timeout_ms.map(|ms| Instant::now() + Duration::from_millis(ms.into())),
        })
    }

    /// Returns the caller of one entry of a batch. `place` replaces the location of the batch.
    pub(super) fn verify_entry(
        &self,
        backend: &VerifiedCaller,
        user: &edge::NamedUser,
        place: Option<&str>,
    ) -> Result<VerifiedCaller, Failure> {
        let key = backend.api_key.as_deref().ok_or_else(refuse_without_key)?;
        let mut caller = backend.clone();
        if let Some(place) = place {
            let message = "jurisdiction is not a jurisdiction such as EU-DE";
            caller.location =
                place.parse().map_err(|_| Failure::invalid_field("jurisdiction", message))?;
        }

        let to_field = |claim: &str| if claim == "sub" { "user" } else { claim }.to_owned();
        let verified = self.verify_server_key(key, user, &caller.location, to_field)?;
        (caller.verified_token, caller.guest) = match user.sub {
            Some(_) => (Some(verified), None),
            None => (None, Some(verified)),
        };
        caller.wants_receipt = false;
        Ok(caller)
    }

    /// Returns a caller for a token alone. Its location is the user's home.
    pub(super) fn caller_from_token(&self, token: &str) -> Result<VerifiedCaller, Failure> {
        self.caller_from_token_at(token, self.now())
    }

    /// Does the same for a request that was made at an earlier time.
    pub(super) fn caller_from_token_at(
        &self,
        token: &str,
        at: UnixMillis,
    ) -> Result<VerifiedCaller, Failure> {
        let verified = self.verify_token(token, at)?;
        Ok(VerifiedCaller {
            service: Some(verified.app.service),
            api_key: None,
            wants_receipt: true,
            guest: None,
            is_present: true,
            location: verified.home.clone(),
            other_locations: Vec::new(),
            verified_token: Some(verified),
            token: Some(token.to_owned()),
            gpc: GlobalPrivacyControl::Absent,
            home_unreachable: false,
            requested_at: UnixMillis(0),
            stated_at: self.now(),
            deadline: None,
        })
    }
}
