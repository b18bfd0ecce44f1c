use super::*;

const ROUNDS_PER_HOUR: u64 = 360;

fn client(number: u64, home: u64) -> Client {
    Client {
        node: NodeId(number),
        process: DiscoKey([0; 32]),
        first: Some(MemberId((home + 1 + number % 2) % 3)),
        home: Some(MemberId(home)),
        uses_own_relay: false,
        serves_others: false,
    }
}

/// Three members, with all streams at the first. Returns each move with its round.
fn moves(
    mut clients: Vec<Client>,
    rounds: u64,
    arrive: bool,
    change: impl Fn(u64, &mut Client),
) -> Vec<(u64, NodeId, Move)> {
    let (mut members, begun) = ([0, 1, 2].map(|id| (MemberId(id), Placement::default())), Instant::now());
    let (mut places, mut moves) = (vec![MemberId(0); clients.len()], Vec::new());
    for round in 0..rounds {
        clients.iter_mut().for_each(|client| change(round, client));
        let loads = members.iter().map(|(id, _)| (*id, places.iter().filter(|at| *at == id).count())).collect();
        for (me, placement) in &mut members {
            let here = Vec::from_iter(clients.iter().copied().filter(|it| places[it.node.0 as usize] == *me));
            for (node, what) in placement.round(*me, &loads, &here, 100, begun + Duration::from_secs(10 * round)) {
                if arrive {
                    places[node.0 as usize] = clients[node.0 as usize].first.unwrap();
                }
                moves.push((round, node, what));
            }
        }
    }
    moves
}

#[test]
fn a_thousand_clients_leave_their_home_member_once_and_routers_first() {
    for homes in 1..=3 {
        let mut clients = Vec::from_iter((0..1000).map(|number| client(number, number % homes)));
        clients[996].serves_others = true;
        let moves = moves(clients.clone(), ROUNDS_PER_HOUR, true, |_, _| ());
        let rounds = BTreeMap::from_iter(moves.iter().map(|(round, node, _)| (*node, *round)));
        assert_eq!((rounds.len(), rounds[&NodeId(996)]), (moves.len(), u64::from(ROUNDS_TO_SETTLE)));
        assert!(clients.iter().all(|it| it.home != Some(MemberId(0)) || rounds.contains_key(&it.node)));
    }
}

#[test]
fn a_client_that_comes_back_is_moved_ever_less_often_unless_it_restarts() {
    let hours = moves(vec![client(0, 0)], 24 * ROUNDS_PER_HOUR, false, |_, _| ());
    assert!(hours.iter().map(|(round, ..)| round / ROUNDS_PER_HOUR).eq([0, 1, 3, 7, 15]));
    let restart = |round, it: &mut Client| it.process = DiscoKey([u8::from(round > 50); 32]);
    assert_eq!(moves(vec![client(0, 0)], 100, false, restart).len(), 2);
}

#[test]
fn a_flapping_home_and_a_missing_dial_plan_move_nobody() {
    assert_eq!(moves(vec![client(0, 0)], 100, true, |round, it| *it = client(0, round / 3 % 2)), []);
    assert_eq!(moves(vec![Client { first: None, ..client(0, 0) }], 100, true, |_, _| ()), []);
}

#[test]
fn a_client_of_the_backup_relay_keeps_its_stream() {
    let clients = vec![Client { uses_own_relay: true, ..client(0, 2) }];
    assert_eq!(moves(clients, 100, false, |_, _| ()), [(3, NodeId(0), Move::Relay)]);
}
